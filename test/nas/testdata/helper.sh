#!/bin/sh
# Stands in for mount.nfs and mount.cifs: it mounts the directory of that name below ../../nas with bindfs.
nas=$(dirname "$0")/../../nas
case $1 in
//*) path=/${1#//*/}
  [ "$(cat)" = 'a,b "ü"' ] || { echo 'mount error(13): Permission denied' >&2; exit 32; } ;;
*) path=${1#*:} ;;
esac
[ -d "$nas$path" ] || { echo 'mount error(2): No such file or directory' >&2; exit 32; }
exec bindfs -o attr_timeout=0,entry_timeout=0,negative_timeout=0 "$nas$path" "$2" >/dev/null 2>&1
