#!/bin/bash
# shellcheck source=library.sh
. /usr/share/ottla/library.sh
config=/opt/bitnami/kafka/config

# A script may have edited the settings since it ran setup.sh.
[[ -e /tmp/ottla-is-set-up ]] || /opt/bitnami/scripts/kafka/setup.sh
rm -f /tmp/ottla-is-set-up
if [[ -f $config/kafka_jaas.conf && ${KAFKA_OPTS-} != *java.security.auth.login.config* ]]; then
    export KAFKA_OPTS="${KAFKA_OPTS-} -Djava.security.auth.login.config=$config/kafka_jaas.conf"
fi
read -ra flags <<< "${KAFKA_EXTRA_FLAGS-}"
exec kafka-server-start "$(settings_file $config/server.properties)" "${flags[@]}" "$@"
