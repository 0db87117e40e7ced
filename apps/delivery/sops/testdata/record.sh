#!/bin/sh
# Encrypts plain/ into encrypted/ with the real sops.
set -eu
cd "$(dirname "$0")"
SOPS_AGE_RECIPIENTS=$(sed -n 's/^# public key: //p' test.agekey)
export SOPS_AGE_RECIPIENTS
for name in types.yaml values.json data.json app.env dollar.env key.bin app.ini; do
  sops encrypt "plain/$name" >"encrypted/$name"
done
sops encrypt --encrypted-regex '^(data|stringData)$' plain/secret.yaml >encrypted/secret.yaml
sops --mac-only-encrypted --encrypt --encrypted-regex '^(data|stringData)$' plain/secret.yaml >encrypted/partial.secret.yaml
sops encrypt plain/secret.yaml >encrypted/whole.secret.yaml
printf 'A=secret\r\nB_unencrypted=x\r\n' | sops encrypt --filename-override crlf.env >encrypted/crlf.env
