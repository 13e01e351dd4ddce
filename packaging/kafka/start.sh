#!/bin/bash
# The default command. It selects the scripts of the image that the container was configured for.
# shellcheck source=library.sh
. /usr/share/ottla/library.sh

if is_bitnami; then
    exec /opt/bitnami/scripts/kafka/run.sh
elif ! diff -rq /usr/share/ottla/confluent /etc/confluent/docker &> /dev/null ||
    is_mounted /etc/kafka/kafka.properties || [[ ! -x /etc/kafka/docker/run ]]; then
    exec /etc/confluent/docker/run
fi
# Apache's and Confluent's variables are the same, so commands may expect the settings in either place.
if [[ -w /etc/kafka ]]; then
    ln -sf "$(settings_file /opt/kafka/config/server.properties)" /etc/kafka/kafka.properties
fi
exec /etc/kafka/docker/run
