#!/bin/bash
# Runs the command. As in Bitnami's image, one that mentions run.sh finds the settings written.
# shellcheck source=library.sh
. /usr/share/ottla/library.sh
if is_bitnami && [[ $* == */run.sh* ]]; then
    /opt/bitnami/scripts/kafka/setup.sh
fi
exec "$@"
