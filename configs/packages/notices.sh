#!/usr/bin/env bash
# Writes NOTICES.txt and sbom.cdx.json (CycloneDX) of all that these programs link for GOARCH, and of the console's
# libraries. A scanner of the binary would miss both those and the carried programs, which are compressed.
#   notices.sh DIRECTORY VERSION PACKAGE...
set -euo pipefail
out=$1 version=$2
shift 2
go=$(go env GOVERSION) cache=$(go env GOMODCACHE)

# Each module, with the folders from its top down to each linked package: copied code has its licence beside it.
modules=$(go list -deps -json=Dir,Module "$@" | jq -s '
  map(select(.Module)) | group_by(.Module.Path) | map(.[0].Module as $m |
    ($m | if .Replace.Version then .Replace else . end) +
    {Folders: [.[].Dir | "." + ltrimstr($m.Dir) | split("/") | .[:range(length) + 1] | join("/")] | unique})')

{
  echo "Rookery $version contains the following software, under these licences."
  printf '\n==== Go %s\nSource: https://go.dev/dl/%s.src.tar.gz\n\n' "${go#go}" "$go"
  cat "$(go env GOROOT)"/{LICENSE,PATENTS}
  jq -r '.[] | [.Path + " " + .Version, .Dir] + .Folders | @tsv' <<<"$modules" | while IFS=$'\t' read -ra module; do
    cd "${module[1]}"
    files=$(find "${module[@]:2}" -maxdepth 1 -type f ! -name '*.go' -regextype egrep \
      -iregex '.*/(licen[cs]e|copying|copyright|notice|patents)[^/]*' | sort)
    grep -qiE '^\./(licen[cs]e|copying)[^/]*$' <<<"$files" || { echo "${module[0]} has no licence file" >&2; exit 1; }
    # The MPL asks for the place of the source. The cache spells a module as the proxy does.
    cached=${PWD#"$cache"/} source="Rookery's repository"
    [ "$cached" = "$PWD" ] || source=https://proxy.golang.org/${cached/@//@v/}.zip
    printf '\n==== %s\nSource: %s\n\n' "${module[0]}" "$source"
    xargs -d '\n' tail -v -n +1 <<<"$files"
  done
  printf '\nThe web console contains these libraries and fonts from npm.\n\n'
  cat third_party/npm/LICENSES.txt
} >"$out/NOTICES.txt"

jq --arg version "$version" --arg go "${go#go}" --rawfile vendored third_party/npm/LICENSES.txt \
  --slurpfile lock admin/console/package-lock.json '
  def component($kind; $name; $version):
    {type: "library", $name, $version, purl: "pkg:\($kind)/\($name | sub("@"; "%40"))@\($version | @uri)"};
  {
    bomFormat: "CycloneDX", specVersion: "1.6", version: 1,
    metadata: {component: {type: "application", name: "rookery", $version, licenses: [{expression: "Apache-2.0"}]}},
    components: [
      component("golang"; "stdlib"; $go),
      (.[] | select(.Main | not) | component("golang"; .Path; .Version)),
      ($vendored | split("\n")[] | select(startswith("==== "))[5:] as $name |
        $lock[0].packages["node_modules/" + $name] // error("the lock file lacks " + $name) |
        component("npm"; $name; .version) + {licenses: [{expression: .license}]})
    ]
  }' <<<"$modules" >"$out/sbom.cdx.json"
