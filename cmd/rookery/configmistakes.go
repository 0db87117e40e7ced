package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/mail"
	"regexp"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/check"
)

const whatConfiguration = "configuration"

// mistakes are settings that cannot be meant as they are written, and with which a peer can run nonetheless. `check`
// and a first start refuse them. A peer that exists logs them and starts: it may have had them since before an update.
func (c *config) mistakes(level check.Level, witness bool) (all []check.Finding) {
	add := func(found, cure string) {
		all = append(all, check.Finding{What: whatConfiguration, Level: level, Found: found, Cure: cure})
	}
	if unread := (unreadSettings{}); errors.As(c.unread, &unread) {
		add(unread.found, unread.cure)
	}
	quoted := c.curlyQuoted()
	for _, key := range quoted {
		add(key+" has curly quotes, which count as part of the value", `write straight quotes ("), or none`)
	}
	if witness { // it reads none of the others
		return all
	}
	for _, d := range c.domains() {
		if !domainName.MatchString(d.name) && !slices.Contains(quoted, d.setting) {
			add(fmt.Sprintf("%s %q is not a domain name", d.setting, d.name),
				"write ASCII letters, digits, dashes and dots, such as home.arpa")
		}
	}
	if email := c.Ingress.ACMEEmail; email != "" && !isEmail(email) && !slices.Contains(quoted, "ingress-acme-email") {
		add(fmt.Sprintf("ingress-acme-email %q is not an email address, and the issuer would refuse the account", email),
			"write one plain address such as you@example.com, or remove the setting")
	}
	for _, clash := range c.portClashes() {
		add(clash, "give one of them another port")
	}
	for _, size := range c.milliSizes() {
		add(size+" is in thousandths of a byte", "write Mi for megabytes, such as 100Mi")
	}
	for _, p := range c.outputs() {
		if found, cure := p.mistake(); found != "" && !slices.Contains(quoted, p.setting) {
			add(found, cure)
		}
	}
	return all
}

// logMistakes tells of those in spite of which the peer starts.
func logMistakes(log *slog.Logger, found []check.Finding) {
	for _, f := range found {
		if f.What == whatConfiguration && f.Level == check.Warn {
			log.Warn("the configuration has a mistake", "found", f.Found, "cure", f.Cure)
		}
	}
}

// A word processor or a web page has put these in the place of YAML's quotes. Inside a value they may be meant.
var curlyQuote = regexp.MustCompile(`(^|[ ,=\[])[“”„‘’‚«»]`)

// curlyQuoted names the settings whose value, or one of whose elements, begins with a curly quote.
func (c *config) curlyQuoted() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.given)), func(key string) bool {
		return !curlyQuote.MatchString(c.given[key])
	})
}

// domainName is stricter than DNS, where any byte may be in a name: it is what resolvers and browsers ask for.
var domainName = regexp.MustCompile(`^(?:\w(?:[\w-]*\w)?\.)*\w(?:[\w-]*\w)?\.?$`)

type domainSetting struct{ setting, name string }

func (c *config) domains() (all []domainSetting) {
	if c.Names.LANZone != "" {
		all = append(all, domainSetting{"lan-zone", c.Names.LANZone})
	}
	for _, pair := range c.Names.Forward {
		name, _, _ := strings.Cut(pair, "=")
		all = append(all, domainSetting{"dns-forward", name})
	}
	return slices.Compact(all)
}

// isEmail is true for a bare address at a domain with a dot, as an ACME contact has to be (RFC 8555, 7.3).
func isEmail(text string) bool {
	address, err := mail.ParseAddress(text)
	domain := text[strings.LastIndex(text, "@")+1:]
	return err == nil && address.Address == text && strings.Contains(domain, ".")
}

// milliSizes names the sizes that end in "m", which is megabytes for nginx and Docker, and milli in Kubernetes.
func (c *config) milliSizes() (all []string) {
	if strings.HasSuffix(c.Ingress.MaxBody, "m") {
		all = append(all, "ingress-max-body "+c.Ingress.MaxBody)
	}
	r := c.Resources
	for setting, sizes := range map[string]map[string]string{
		"system-reserved": r.Reserved, "eviction-hard": r.Hard, "eviction-soft": r.Soft, "eviction-minimum-reclaim": r.Reclaim,
	} {
		for name, size := range sizes {
			if name != "cpu" && strings.HasSuffix(size, "m") {
				all = append(all, fmt.Sprintf("%s %s=%s", setting, name, size))
			}
		}
	}
	slices.Sort(all)
	return all
}

// output is a setting that says where the peer writes files.
type output struct{ setting, path, example string }

// outputs are those that are set and no URL.
func (c *config) outputs() []output {
	return slices.DeleteFunc([]output{
		{"backup-to", c.Backup.To, "/mnt/nas/rookery"},
		{"audit-log", c.Audit.Log, "/var/log/rookery-audit.log"},
		{"ingress-access-log", c.Ingress.AccessLog, "/var/log/rookery-ingress.log"},
		{"pod-logs-dir", c.PodLogsDir, "/var/log/pods"},
	}, func(o output) bool { return o.path == "" || strings.Contains(o.path, "://") })
}

var remotePath = regexp.MustCompile(`^([^/]+:|\\\\)`) // HOST:/PATH, or \\HOST\SHARE

// mistake describes a value that was not meant as the relative path that it is; "": it is none.
func (o output) mistake() (found, cure string) {
	found, cure = fmt.Sprintf("%s %q ", o.setting, o.path), "write an absolute path, such as "+o.example
	switch {
	case o.path == "true" || o.path == "false":
		return found + "is taken for the name of a file", cure + ", or remove the setting"
	case strings.HasPrefix(o.path, "~"):
		return found + "begins with ~, which only a shell expands", cure
	case remotePath.MatchString(o.path):
		return found + "is on another machine", "mount it on every peer, and " + cure
	}
	return "", ""
}

// portUse is a port that a setting asks for; 0: none.
type portUse struct {
	setting  string
	port     uint16
	tcp, udp bool
}

func (c *config) portUses() []portUse {
	uses := []portUse{
		{"port", c.Port, true, false},
		{"gossip-port", c.GossipPort, true, true},
		{"wireguard-port", cmp.Or(c.WireGuardPort, newWireGuardPort), false, true},
		{"kubelet-port", c.KubeletPort, true, false},
		{"ingress-http", c.Ingress.HTTP, true, false},
		{"ingress-https", c.Ingress.HTTPS, true, false},
	}
	lan, _ := c.Names.listen() // which validate has read
	for _, address := range lan {
		uses = append(uses, portUse{"lan-dns", address.Port(), true, true})
	}
	if len(lan) == 0 && c.Names.serves() {
		uses = append(uses, portUse{"lan-dns", 53, true, true})
	}
	return uses
}

// portClashes describes each pair of settings that ask for the same port.
func (c *config) portClashes() (all []string) {
	uses := c.portUses()
	for i, a := range uses {
		for _, b := range uses[i+1:] {
			if a.port != 0 && a.port == b.port && a.setting != b.setting && (a.tcp && b.tcp || a.udp && b.udp) {
				all = append(all, fmt.Sprintf("the settings `%s` and `%s` both have port %d", a.setting, b.setting, a.port))
			}
		}
	}
	return slices.Compact(all)
}
