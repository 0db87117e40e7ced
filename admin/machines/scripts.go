package machines

import "strings"

// A connection may end at any moment. The script on the other machine then reads the end of its input as if that
// were complete, and is killed by SIGPIPE as soon as it prints. These scripts are safe from both.

// receive puts the step's input in the place of the file "$file": all of it and on the disk, or nothing. check is
// run before that, on "$new". [Shell.Do] sets $size.
func receive(mode, check string) string {
	return `mkdir -p "$(dirname "$file")"; rm -f "$file".new.*
new=$(mktemp "$file.new.XXXXXX"); trap 'rm -f "$new"' EXIT; trap 'exit 1' HUP INT TERM PIPE
cat >"$new"
got=$(wc -c <"$new")
[ "$got" -eq "$size" ] || { echo "only $got of $size bytes arrived, so $file is as it was; does a login script read the input?" >&2; exit 1; }
chmod ` + mode + ` "$new"
` + check + `
sync "$new"; mv -f "$new" "$file"; sync "$(dirname "$file")"
`
}

// starts is the check of [receive] for a program.
const starts = `"$new" version >/dev/null || { echo "the new program does not run on this machine, so $file is as it was" >&2; exit 1; }`

// toTheEnd is a script that goes on when the connection ends, or Ctrl-C is typed: it has a session of its own, and
// prints into a file. It has no input.
func toTheEnd(script string) string {
	return `log=$(mktemp); status=0
setsid sh -ec ` + quote(script) + ` </dev/null >"$log" 2>&1 || status=$?
said=$(tail -n 20 "$log"); rm -f "$log"; printf '%s\n' "$said"; exit $status`
}

// install is the command for packages: their names, or files. A new machine's lists of packages may be missing or old.
func install(by, packages string) string {
	if by == "dnf" {
		return "dnf install -q -y " + packages
	}
	install := "apt-get install -q -y --no-install-recommends " + packages
	return "export DEBIAN_FRONTEND=noninteractive; " + install + " || { apt-get update -q && " + install + "; }"
}

// quote makes a text one word for a shell.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
