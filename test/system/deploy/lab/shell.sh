# Prepares the shell of a test in the lab, and defines its functions.
set -e
export HOME=/root
cd
if [ "$(hostname)" = lab ]; then
  ip link add name br0 up type bridge
  ip address add 10.0.0.254/24 dev br0
fi
. /clone/test/system/deploy/lab/machines.sh
. /clone/test/system/deploy/lab/containers.sh
set +e -o pipefail

# Repeats a command until it succeeds, for at most 5 minutes.
eventually() {
  local end=$((SECONDS + 300))
  until eval "$*"; do ((SECONDS < end)) && sleep 0.5 || return; done
}
