package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/admin/alert/notify"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// siteAnnotation marks a flag whose value the cluster can store for all peers. Its text is [siteconfig.Definition.SetBy].
const siteAnnotation = "site"

// maxSetting bounds a value, in bytes. A bundle of all public CAs has about 200 kB.
const maxSetting = 256 << 10

// markSiteSettings marks those that should be the same on every peer. The others are a machine's own: its addresses,
// its resources, programs that it runs and files that it writes.
func markSiteSettings(f *pflag.FlagSet) {
	f.VisitAll(func(setting *pflag.Flag) {
		mark := func(setBy string) { setting.Annotations[siteAnnotation] = []string{setBy} }
		switch setting.Name {
		case "lan-dns", "ingress-access-log", "ingress-acme-dns-hook":
			return
		case "compose-folders", "evict-after", "rebalance-after", "pinned-images", "image-check-interval":
			mark("")
		case "alerts-file":
			mark("rookery -n " + notify.Namespace + " create configmap " + notify.Name)
		}
		switch cli.GroupOf(setting) {
		case groupServices, groupDNS, groupIngress, groupOIDC:
			mark("")
		case groupBackups:
			mark("rookery backup schedule")
		}
	})
}

func ofSite(setting *pflag.Flag) bool {
	return setting != nil && setting.Annotations[siteAnnotation] != nil
}

// namesFile tells the site's settings of which the cluster stores a file's content.
func namesFile(key string) bool { return strings.HasSuffix(key, "-file") }

func declaredSettings() *pflag.FlagSet {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(config).flags(f)
	return f
}

func siteDefinitions() (all []siteconfig.Definition) {
	declaredSettings().VisitAll(func(setting *pflag.Flag) {
		if !ofSite(setting) {
			return
		}
		d := siteconfig.Definition{
			Key: setting.Name, Group: cli.GroupOf(setting), Type: typeOf(setting), Default: textOf(setting),
			Usage: setting.Usage, SetBy: setting.Annotations[siteAnnotation][0],
		}
		if namesFile(d.Key) {
			d.Type = adminwire.SettingFile
		}
		all = append(all, d)
	})
	return all
}

// typeOf is the type of a setting in the manual's words.
func typeOf(setting *pflag.Flag) string {
	switch kind := setting.Value.Type(); {
	case strings.Contains(kind, "int"):
		return "integer"
	case kind == "bool":
		return "boolean"
	default:
		return kind
	}
}

// textOf is a value in the one form in which it is stored and compared, and which [set] takes.
func textOf(setting *pflag.Flag) string {
	text := setting.Value.String()
	if kind := setting.Value.Type(); kind == "list" || kind == "map" {
		return text[1 : len(text)-1] // without the brackets
	}
	return text
}

// valueOf makes the value of a setting from its text, or from the content of its file.
func valueOf(key, text string) siteconfig.Value {
	if namesFile(key) {
		return siteconfig.Value{Content: []byte(text), Secret: !strings.HasSuffix(key, "-ca-file") || text == ""}
	}
	hasPassword := key == "backup-restic" && restic.Settings{Address: text}.String() != text
	return siteconfig.Value{Text: text, Secret: hasPassword}
}

// parseSiteSetting implements [siteconfig.Daemon].
func parseSiteSetting(key, text string) (v siteconfig.Value, _ error) {
	f := declaredSettings()
	switch setting := f.Lookup(key); {
	case setting == nil:
		known := map[string]bool{}
		f.VisitAll(func(setting *pflag.Flag) { known[setting.Name] = true })
		return v, fmt.Errorf("there is no setting %q%s", key, didYouMean(key, known, func(k string) string { return k }))
	case !ofSite(setting):
		return v, fmt.Errorf("%s is each machine's own: write it into %s there, and restart its daemon", key, defaultConfig)
	case setting.Annotations[siteAnnotation][0] != "":
		return v, fmt.Errorf("the site has this apart from %s: use `%s`", key, setting.Annotations[siteAnnotation][0])
	case strings.TrimSpace(text) == "":
		return v, fmt.Errorf("%s has no value; `rookery settings unset %[1]s` gives it its default", key)
	case len(text) > maxSetting:
		return v, fmt.Errorf("%s is larger than %d KiB: is it the right file?", key, maxSetting>>10)
	case namesFile(key):
		return valueOf(key, text), nil
	}
	if err := set(f, key, withoutByteOrderMark(text)); err != nil {
		return v, fmt.Errorf("%s: %w", key, err)
	}
	return valueOf(key, textOf(f.Lookup(key))), nil
}

// ownSiteSettings are those of the site's that this peer was given. The Text of one that names a file is its path.
func (c *config) ownSiteSettings(flags *pflag.FlagSet) siteconfig.Values {
	own := siteconfig.Values{}
	flags.Visit(func(setting *pflag.Flag) {
		if !ofSite(setting) {
			return
		}
		v := siteconfig.Value{
			Text: textOf(setting), Source: "file", HasDefault: !slices.Contains([]string{"", "false"}, setting.DefValue),
		}
		if _, typed := c.typed[setting.Name]; typed {
			v.Source = "flag"
		} else if _, exported := os.LookupEnv(variableOf(setting.Name)); exported {
			v.Source = "environment"
		}
		own[setting.Name] = v
	})
	return own
}

// ownValues implements [siteconfig.Use]. A file that cannot be read is lacking: what needs it says why.
func (c *config) ownValues() siteconfig.Values {
	all := siteconfig.Values{}
	for key, given := range c.site.own {
		v := given
		if !namesFile(key) {
			v = valueOf(key, given.Text)
		} else if given.Text != "" {
			v = readValue(key, given.Text)
		}
		v.Source, v.HasDefault = given.Source, given.HasDefault
		all[key] = v
	}
	return all
}

func readValue(key, path string) siteconfig.Value {
	content, err := readSmallFile(path)
	v := valueOf(key, string(content))
	if err == nil && key == "alerts-file" {
		v.Included = map[string][]byte{}
		_, err = notify.Parse(content, func(path string) (_ []byte, err error) {
			v.Included[path], err = readSmallFile(path)
			return v.Included[path], err
		})
	}
	if err != nil {
		return siteconfig.Value{Secret: true}
	}
	return v
}

// readSmallFile leaves pipes and devices alone: their content is for the start.
func readSmallFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxSetting {
		return nil, errors.New(path + " is no small file")
	}
	return os.ReadFile(path)
}
