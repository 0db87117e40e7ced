package translate

import (
	"cmp"
	"net/netip"
	"net/url"
	"path"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume/nas"
)

// mountSMB mounts a volume of the type cifs. Its login goes into a Secret, whose name changes with the content.
func (m *mounting) mountSMB(u user, key string, opts types.Options) {
	source, login := strings.ReplaceAll(opts["device"], `\`, "/"), map[string][]byte{}
	if plain, err := url.PathUnescape(source); err == nil { // Docker's documentation writes a space as %20
		source = plain
	}
	var options []string
	afterPassword := false
	for _, option := range smbOptions(opts["o"]) {
		name, value, _ := strings.Cut(option, "=")
		switch field := loginField(name); {
		case field != "":
			login[field] = []byte(value)
		case name == "credentials" || name == "cred":
			m.readCredentials(key, value, login)
		case name == "addr" && !isAddress(value): // Docker resolves this name, and the one in device does not count
			_, share, _ := strings.Cut(strings.TrimPrefix(source, "//"), "/")
			source = "//" + value + "/" + share
		case afterPassword && !allowedForSMB(option): // its name may be the rest of the password, and is not shown
			m.refuse(key, "the option after the password is not known or not allowed: write a comma in a password as two")
			return
		default:
			options = append(options, option)
		}
		afterPassword = loginField(name) == "password"
	}
	volume := nas.InPod(source, options, m.addLogin(u.mount.Source, login))
	if _, err := nas.OfPod(m.plan.Namespace, volume); err != nil {
		m.refuse(key, "%v", err)
		return
	}
	u.attach(stableLabel("smb-"+u.mount.Source), v1.VolumeSource{CSI: volume}, m.subPath(u))
}

// smbOptions splits options as the kernel does: two commas in a password are one. Spaces in a password are kept.
func smbOptions(text string) (all []string) {
	for text != "" {
		option, rest, _ := strings.Cut(strings.TrimLeft(text, " "), ",")
		if name, _, _ := strings.Cut(option, "="); loginField(name) != "password" {
			option = strings.TrimSpace(option)
		} else {
			for strings.HasPrefix(rest, ",") {
				more, after, _ := strings.Cut(rest[1:], ",")
				option, rest = option+","+more, after
			}
		}
		if text = rest; option != "" {
			all = append(all, option)
		}
	}
	return all
}

// loginField is the key of the Secret for an option of mount.cifs; "": it is none of the login.
func loginField(option string) string {
	return map[string]string{
		"user": "username", "username": "username", "pass": "password", "password": "password",
		"dom": "domain", "domain": "domain", "workgroup": "domain",
	}[option]
}

func isAddress(text string) bool {
	_, err := netip.ParseAddr(text)
	return err == nil
}

func allowedForSMB(option string) bool {
	_, err := nas.OfPod("", nas.InPod("//server/share", []string{option}, ""))
	return err == nil
}

// readCredentials reads a file of mount.cifs into login. Only this machine needs to have it.
func (m *mounting) readCredentials(key, file string, login map[string][]byte) {
	if !path.IsAbs(file) {
		file = path.Join(m.project.WorkingDir, file)
	}
	content, _, err := m.read(file)
	if err != nil {
		m.refuse(key, "credentials: %v", err)
		return
	}
	for line := range strings.Lines(string(content)) {
		name, value, _ := strings.Cut(strings.TrimLeft(strings.TrimRight(line, "\r\n"), " \t"), "=")
		if field := loginField(name); field != "" {
			login[field] = []byte(value)
		}
	}
	if len(login["username"]) == 0 {
		m.refuse(key, "credentials: %s has no line username=NAME", file)
	}
}

// addLogin puts a Secret with the login into the plan, and returns its name; "": a guest needs none.
func (m *mounting) addLogin(volume string, login map[string][]byte) string {
	if len(login["username"])+len(login["password"]) == 0 {
		return ""
	}
	user, password := cmp.Or(string(login["username"]), "guest"), string(login["password"])
	login["username"], login["password"] = []byte(user), []byte(password)
	name := suffixed(plainLabel(volume), "smb-"+hashOf(m.plan.Namespace, user, password, string(login["domain"])))
	if !m.made[name] {
		m.made[name] = true
		m.add(&v1.Secret{ObjectMeta: m.meta(name), Immutable: new(true), Data: login})
	}
	return name
}
