package translate

import (
	"bytes"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
)

// A single file that is mounted without :ro is mostly configuration, which has to follow the next `up`, and sometimes
// data, which must never be overwritten. With [compose.Site.KeepWrites] both are in a claim. Without it only data is.

// sqliteMagic begins an SQLite database. The third byte after it is 2 in WAL mode (sqlite.org/fileformat.html, 1.3).
const sqliteMagic = "SQLite format 3\x00"

// isData tells whether a file has to be in a claim: it is written to and empty or a database, or it is too large for a
// Secret, or the mount asks for that.
func (m *mounting) isData(u user, info fs.FileInfo) bool {
	if info.Size() > maxContent || u.mount.wishes != (claimExtension{}) {
		return true
	}
	if u.mount.ReadOnly {
		return false
	}
	head := m.head(u.mount.Source)
	switch name := path.Base(u.mount.Target); path.Ext(name) {
	case ".db", ".bolt", ".rdb":
		if bytes.IndexByte(head, 0) >= 0 { // a zone file is text
			return true
		}
	case ".json":
		if name == "acme.json" { // Traefik's certificates
			return true
		}
	}
	return info.Size() == 0 || bytes.HasPrefix(head, []byte(sqliteMagic))
}

// follows reports whether a tree is a single file whose edits are sent to its claim. A file that has been followed so far
// stays so, also if an edit has emptied it.
func (m *mounting) follows(tr *tree) bool {
	info, err := m.stat(tr.source)
	if err != nil || !info.Mode().IsRegular() || tr.kind != alias.File || len(tr.users) == 0 {
		return false
	}
	if claim := m.site.Claims[tr.claim]; claim != nil && info.Size() <= maxContent &&
		strings.HasPrefix(claim.Annotations[compose.FilledAnnotation], compose.FollowingPrefix) {
		return true
	}
	return !slices.ContainsFunc(tr.users, func(u user) bool { return m.isData(u, info) })
}

// head returns the first bytes of a file. One that cannot be read has none here, and is refused where it is copied.
func (m *mounting) head(name string) []byte {
	if _, err := m.stat(name); err != nil {
		return nil
	}
	file, err := m.site.Files.Open(fsPath(name))
	if err != nil {
		return nil
	}
	defer file.Close()
	head, _ := io.ReadAll(io.LimitReader(file, 512))
	return head
}

// warnOfWAL warns of a database that is mounted alone, and has its last transactions in another file.
func (m *mounting) warnOfWAL(key string, tr *tree) {
	if rest, is := bytes.CutPrefix(m.head(tr.source), []byte(sqliteMagic)); is && len(rest) > 2 && rest[2] == 2 {
		m.warn(key, "%s is an SQLite database in WAL mode. Its last transactions are in a file beside it, which is in no "+
			"volume, and are lost at a crash or a failover: mount its directory instead", shown(tr.relative))
	}
}

// warnOfWrites warns of a writable file that is in no claim, unless it is of a kind that programs only read.
func (m *mounting) warnOfWrites(u user, own ownership) {
	if !u.mount.ReadOnly && own.mode&0o222 != 0 && !onlyRead(u.mount.Target) {
		m.warn(u.mount.key, "what the container writes to %s is lost with its pod. Mount it with :ro if it is only read, "+
			"or keep it in a volume by writing the mount as {type: bind, source: %[1]s, target: %s, "+
			"x-rookery: {class: replicated}}", shown(u.relative()), u.mount.Target)
	}
}

// onlyRead tells by its path in the container that a file is code, a certificate, or a server's configuration.
func onlyRead(target string) bool {
	kind := path.Ext(target)
	if slices.Contains([]string{"", ".conf", ".cnf", ".cfg", ".ini", ".toml", ".yaml", ".yml"}, kind) {
		return below(target, "/etc", "/usr/local/etc", "/usr/local/bin")
	}
	return slices.Contains([]string{".sh", ".sql", ".py", ".js", ".lua", ".vcl", ".template", ".tmpl",
		".html", ".css", ".ico", ".png", ".jpg", ".svg", ".crt", ".key", ".pem"}, kind)
}
