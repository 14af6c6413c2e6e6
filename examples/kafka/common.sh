# shellcheck shell=bash
# The frame of `run` and `migrate`: it provides the programs, and stops them at the end.
set -euo pipefail
cd "$(dirname "$0")/../.."
kafka=${KAFKA:-4.4.0} port=${PORT:-5010}
[[ $# == 0 || $* == --stay ]] || { echo "usage: $0 [--stay]" >&2 && exit 2; }
for tool in java mvn; do
    command -v "$tool" >/dev/null || { echo "this example needs $tool" >&2 && exit 1; }
done
if [[ -z ${YAKT:-} ]]; then
    cargo build --bin yakt
    YAKT=${CARGO_TARGET_DIR:-target}/debug/yakt
fi

echo "fetching Kafka $kafka"
CLASSPATH=$(examples/kafka/classpath "$kafka")
export CLASSPATH
java=(java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
tool() { "${java[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=error "$@"; }
producer=org.apache.kafka.tools.ConsoleProducer
[[ $kafka != 3.* ]] || producer=kafka.tools.ConsoleProducer

data=$(mktemp -d) brokers=() controllers=()
# Brokers stop first, because they ask the controllers for permission.
stop() {
    local status=$? pid
    trap - EXIT
    for pid in "${brokers[@]}" "${controllers[@]}"; do
        kill "$pid" 2>/dev/null && wait "$pid" || :
    done
    if ((status)); then echo "the logs are in $data" >&2; else rm -r "$data"; fi
}
trap stop EXIT
trap 'exit 0' INT TERM

# Waits until the process $1 has written the text $3 to its log $2.
wait_for() {
    until grep --quiet --no-messages "$3" "$2"; do
        kill -0 "$1" 2>/dev/null || { tail -n 5 "$2" >&2 && exit 1; }
        sleep 0.2
    done
}
