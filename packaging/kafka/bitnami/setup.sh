#!/bin/bash
# Writes the settings of the node and of the console clients, and runs the user's scripts once per volume.
# shellcheck source=library.sh
. /usr/share/ottla/library.sh
config=/opt/bitnami/kafka/config

# Docker secrets, and values that a command computes.
for name in ${!KAFKA_*}; do
    case $name in
        *_PASSWORD_FILE | *_PASSWORDS_FILE | *_USER_FILE | *_USERS_FILE)
            value=$(< "${!name}")
            export "${name%_FILE}=$value"
            ;;
        KAFKA_NODE_ID_COMMAND | KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND)
            value=$(eval "${!name}")
            key=${name#KAFKA_}
            export "KAFKA_CFG_${key%_COMMAND}=$value"
            ;;
        *) continue ;;
    esac
    unset "$name"
done
controllers=${KAFKA_INITIAL_CONTROLLERS-}
unset KAFKA_INITIAL_CONTROLLERS

copy_config /bitnami/kafka/config $config
write_settings $config/server.properties /bitnami/kafka/config/server.properties /bitnami/kafka/data $config/server.properties.original
for name in {producer,consumer}.properties; do
    if [[ ! -e /bitnami/kafka/config/$name ]]; then
        file=$(settings_file "$config/$name")
        { echo "$GENERATED"; ottla-configure --client; } > "$file"
    fi
done
if [[ -n $controllers ]]; then
    kafka-storage format --ignore-formatted --config "$(settings_file $config/server.properties)" \
        --cluster-id "${KAFKA_CLUSTER_ID:-${KAFKA_KRAFT_CLUSTER_ID-}}" --initial-controllers "$controllers"
fi

scripts=(/docker-entrypoint-initdb.d/*.sh)
if [[ -e ${scripts[0]} && ! -e /bitnami/kafka/.user_scripts_initialized ]]; then
    for script in "${scripts[@]}"; do
        if [[ -x $script ]]; then "$script"; else bash -e "$script"; fi
    done
    mkdir -p /bitnami/kafka
    touch /bitnami/kafka/.user_scripts_initialized
fi
touch /tmp/ottla-is-set-up
