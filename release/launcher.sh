#!/bin/sh
# Runs a command of Synod with the Node.js of its archive. This file can be linked or copied anywhere.
subcommand=

# This shell and Node.js lose variables and settings of signals that the job of a lock must inherit. Linux still has them.
case ${1-} in lock | elect | shell)
  SYNOD_CALLER_SIGNALS=$(exec grep -s '^Sig[BI]' /proc/self/status 2> /dev/null)
  SYNOD_CALLER_VARIABLES=$(exec base64 "/proc/$$/environ" 2> /dev/null)
  # One variable can have at most 128 KiB.
  [ "${#SYNOD_CALLER_VARIABLES}" -lt 131000 ] || SYNOD_CALLER_VARIABLES=
  export SYNOD_CALLER_SIGNALS SYNOD_CALLER_VARIABLES
  ;;
esac

# A link to synod that is named like a program of etcd runs that program.
case ${0##*/} in etcd | etcdutl) subcommand=${subcommand:-${0##*/}} ;; esac

synod_launcher=$0
if [ -L "$synod_launcher" ]; then synod_launcher=$(command -p readlink -f -- "$synod_launcher") || exit; fi
case $synod_launcher in */*) ;; *) synod_launcher=./$synod_launcher ;; esac

for synod_lib in "${synod_launcher%/*}/lib" /opt/synod/lib; do
  # An incomplete installation must fail, and not fall back to another version.
  [ -d "$synod_lib/synod" ] && break
done

for synod_file in "$synod_lib/node/bin/node" "$synod_lib/synod/build/src/cli/main.js"; do
  if [ ! -r "$synod_file" ]; then
    echo "${0##*/}: $synod_file is missing or not readable" >&2
    echo "This command needs the folder lib of Synod's archive, either beside $synod_launcher or in /opt/synod." >&2
    exit 127
  fi
done

# Node.js undoes nohup as it starts. A shell survives this signal only if it is ignored.
if { /bin/sh -c 'kill -HUP $$'; } 2> /dev/null; then export SYNOD_NOHUP=1; fi

# The program can ignore SIGUSR1, which opens a debugger, only once it has loaded.
case ${NODE_OPTIONS-} in *--inspect* | *--debug?port*) synod_flag= ;; *) synod_flag=--disable-sigusr1 ;; esac

# With exec, the replica keeps the process id that systemd or a container engine watches and signals.
exec "$synod_lib/node/bin/node" $synod_flag "$synod_lib/synod/build/src/cli/main.js" $subcommand "$@"
