package machines

import (
	"context"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Aliases returns the hosts of ssh's configuration that lead to a peer: those with its address, and those that are
// called as the peer and resolve to its address. The address itself is one if the configuration gives it a user other
// than root. It connects to none. What cannot be read or resolved is no alias.
func Aliases(ctx context.Context, peer, address string) (found []string) {
	names := hostsOf("/etc/ssh/ssh_config", "/etc/ssh", "", 0)
	if me, err := user.Current(); err == nil { // ssh does not look at $HOME
		dir := filepath.Join(me.HomeDir, ".ssh")
		names = append(hostsOf(filepath.Join(dir, "config"), dir, me.HomeDir, 0), names...)
	}
	for _, name := range append(names, address) {
		out, err := exec.CommandContext(ctx, "ssh", "-G", "--", name).Output()
		if err != nil || slices.Contains(found, name) {
			continue
		}
		host, login := setting(string(out), "hostname"), setting(string(out), "user")
		named := strings.EqualFold(firstLabel(name), firstLabel(peer)) || strings.EqualFold(firstLabel(host), firstLabel(peer))
		if (name != address || login != "root") && (host == address || named && resolves(ctx, host, address)) {
			found = append(found, name)
		}
	}
	return found
}

func firstLabel(name string) string {
	label, _, _ := strings.Cut(name, ".")
	return label
}

func resolves(ctx context.Context, host, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	all, err := net.DefaultResolver.LookupHost(ctx, host)
	return err == nil && slices.Contains(all, address)
}

// setting is a value of what `ssh -G` prints.
func setting(all, key string) string {
	for line := range strings.Lines(all) {
		if value, ok := strings.CutPrefix(line, key+" "); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// maxIncludes is how deep ssh lets files include others.
const maxIncludes = 16

// hostsOf lists the names in the Host lines of an ssh_config(5) and of the files that it includes, without patterns.
// Paths in it are relative to dir.
func hostsOf(file, dir, home string, depth int) (names []string) {
	text, err := os.ReadFile(file)
	if err != nil || depth > maxIncludes {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.FieldsFunc(line, func(c rune) bool { return strings.ContainsRune(" \t\r\n=\"", c) })
		for i := 1; i < len(words); i++ {
			switch key, word := strings.ToLower(words[0]), words[i]; {
			case key == "host" && !strings.ContainsAny(word, "*?!"):
				names = append(names, word)
			case key == "include":
				if rest, ok := strings.CutPrefix(word, "~/"); ok {
					word = filepath.Join(home, rest)
				} else if !filepath.IsAbs(word) {
					word = filepath.Join(dir, word)
				}
				files, _ := filepath.Glob(word) // a malformed pattern names no file
				for _, included := range files {
					names = append(names, hostsOf(included, dir, home, depth+1)...)
				}
			}
		}
	}
	return names
}
