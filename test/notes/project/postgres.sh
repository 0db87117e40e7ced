#!/bin/sh -e
# The entrypoint of the database's image. As the official one, it makes a database in an empty volume.
cd /var/lib/postgresql/data
if [ ! -e db ]; then
  rm -rf new
  echo "$POSTGRES_PASSWORD" >/tmp/password
  initdb --data-checksums --username=postgres --pwfile=/tmp/password --encoding=UTF8 --no-locale -D new
  echo 'host all all all scram-sha-256' >>new/pg_hba.conf
  echo 'CREATE TABLE notes (id serial, note text)' | postgres --single -D new postgres
  mv new db
fi
exec postgres -D db -c listen_addresses='*'
