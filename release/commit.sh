#!/bin/sh
# Prints the commit of the source in the working directory, or "unknown".

# `git archive` replaces this text by the commit.
archived='$Format:%H$'

# Without the first test, a source that is unpacked inside another repository would get the commit of that one.
if [ -e .git ] && git describe --always --dirty --abbrev=8 --exclude '*' 2> /dev/null; then exit; fi
case $archived in
  *Format*) echo unknown ;;
  *) printf '%.8s\n' "$archived" ;;
esac
