# shellcheck shell=bash
# What the start scripts share.
set -e
GENERATED="# Generated from the variables at each start."

# Files for the other images often have a stray KAFKA_CFG_ variable, but set KAFKA_PROCESS_ROLES.
is_bitnami() {
    [[ -n ${!KAFKA_CFG_*} && -z ${KAFKA_PROCESS_ROLES-} ]] || grep -qE '^\S+ (/opt)?/bitnami[/ ]' /proc/self/mounts ||
        [[ -f /bitnami/kafka/config/server.properties ]]
}

# Succeeds if the user has mounted the path $1, alone or with its directory. An earlier start may have written to such a directory.
is_mounted() {
    [[ -e $1 ]] && { mountpoint -q "$1" || { mountpoint -q "${1%/*}" && ! grep -qsxF "$GENERATED" "$1"; }; }
}

# Prints where the settings for the file $1 are written. A file of the user is never overwritten.
settings_file() {
    if [[ -w ${1%/*} ]] && ! is_mounted "$1"; then
        echo "$1"
    else
        echo "/tmp/ottla-${1##*/}"
    fi
}

# Writes the settings for the file $1: the variables, on top of the file $2 or of a mounted $1.
# $3 is the default of log.dirs, and $4 the file for a container without any settings.
write_settings() {
    local options=(--log-dirs "$3") fallback=${4-/etc/kafka/docker/server.properties} settings
    if [[ -f $2 ]]; then
        options+=(--base "$2")
    elif is_mounted "$1"; then
        options+=(--base "$1")
    elif [[ -f $fallback ]]; then
        options+=(--fallback "$fallback")
    fi
    settings=$(ottla-configure "${options[@]}")
    printf '%s\n' "$GENERATED" "$settings" > "$(settings_file "$1")"
}

# Prints the default of log.dirs: one of Kafka's own if it is a volume or has a node, or else the image's volume.
default_log_dirs() {
    local directory
    for directory in /tmp/{kafka,kraft-combined}-logs; do
        if mountpoint -q "$directory" || [[ -f $directory/meta.properties ]]; then
            echo "$directory"
            return
        fi
    done
    echo /var/lib/kafka/data
}

# Copies the mounted directory $1 into $2, where settings refer to its files.
copy_config() {
    local path
    for path in "$1"/*; do
        if [[ -e $path && $path != */server.properties ]] && ! is_mounted "$2/${path##*/}"; then
            cp -fLR --no-preserve=mode "$path" "$2"
        fi
    done
}
