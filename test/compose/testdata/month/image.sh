#!/usr/bin/env bash
# Writes the root file system of the month's one image as a tar file: Debian 13 with its WordPress, MariaDB, Mosquitto,
# Redis and Syncthing, and conda-forge's Gitea. Nothing is installed or started on this machine.
set -euo pipefail
archive=${1:?usage: $0 FILE.tar}
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
micromamba create -q -y -p "$scratch/conda" -c conda-forge --no-deps gitea
cat >"$scratch/site.conf" <<END
DocumentRoot /usr/share/wordpress
Alias /wp-content /var/www/wp-content
ErrorLog /dev/stderr
END
mmdebstrap --quiet --variant=essential \
  --include=wordpress,apache2,libapache2-mod-php,mariadb-server-core,mariadb-client,mosquitto,syncthing,git,redis-server,curl \
  --dpkgopt=path-exclude=/usr/share/{doc,man,locale}/\* \
  --customize-hook="copy-in $scratch/conda/bin/gitea /usr/bin" \
  --customize-hook="upload $scratch/site.conf /etc/apache2/sites-available/000-default.conf" \
  --customize-hook='chroot "$1" useradd --create-home --uid 1000 git' \
  trixie "$scratch/root.tar"
mv "$scratch/root.tar" "$archive"
