#!/bin/sh
# Runs a command of Synod with the Node.js of its archive. This file can be linked or copied anywhere.
subcommand=

# A link to synod that is named like a program of etcd runs that program.
case ${0##*/} in etcd | etcdutl) subcommand=${subcommand:-${0##*/}} ;; esac

launcher=$0
if [ -L "$launcher" ]; then launcher=$(command -p readlink -f -- "$launcher") || exit; fi
case $launcher in */*) ;; *) launcher=./$launcher ;; esac

for synod_lib in "${launcher%/*}/lib" /opt/synod/lib; do
  # An incomplete installation must fail, and not fall back to another version.
  [ -d "$synod_lib/synod" ] && break
done

for synod_file in "$synod_lib/node/bin/node" "$synod_lib/synod/build/src/cli/main.js"; do
  if [ ! -r "$synod_file" ]; then
    echo "${0##*/}: $synod_file is missing or not readable" >&2
    echo "This command needs the folder lib of Synod's archive, either beside $launcher or in /opt/synod." >&2
    exit 127
  fi
done

# Node.js undoes nohup as it starts. A shell survives this signal only if it is ignored.
if { /bin/sh -c 'kill -HUP $$'; } 2> /dev/null; then export SYNOD_NOHUP=1; fi

# The program can ignore SIGUSR1, which opens a debugger, only once it has loaded.
case ${NODE_OPTIONS-} in *--inspect* | *--debug?port*) synod_flag= ;; *) synod_flag=--disable-sigusr1 ;; esac

# With exec, the replica keeps the process id that systemd or a container engine watches and signals.
exec "$synod_lib/node/bin/node" $synod_flag "$synod_lib/synod/build/src/cli/main.js" $subcommand "$@"
