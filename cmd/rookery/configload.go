package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode"

	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/suggest"
)

// read fills the configuration from all its sources, and refuses one that cannot work on any machine.
func (c *config) read(flags *pflag.FlagSet) error {
	if err := c.readOwn(flags); err != nil {
		return err
	}
	c.takeStored()
	path, _ := configPath()
	return c.asWritten(c.validate(), path)
}

// readOwn fills the configuration from this machine's flags, environment and file.
func (c *config) readOwn(flags *pflag.FlagSet) error {
	path, explicit := configPath()
	c.typed = givenSettings(flags)
	text, err := loadText(flags, path, explicit, os.Environ())
	if err != nil {
		return err
	}
	c.unread = laterDocument(path, text)
	c.Token = withoutByteOrderMark(c.Token)
	c.given = givenSettings(flags)
	c.keepName(flags)
	c.inEffect = settingsInEffect(flags)
	c.site.own = c.ownSiteSettings(flags)
	return nil
}

var flagInText = regexp.MustCompile(`--[a-z][a-z0-9-]*=?`)

// asWritten has an error call the settings of the file and of the environment by their names there, not as flags.
func (c *config) asWritten(err error, path string) error {
	if err == nil {
		return nil
	}
	prefix := ""
	text := flagInText.ReplaceAllStringFunc(err.Error(), func(flag string) string {
		key := flag[2:] // with a "=" it is an example, and no key
		_, given := c.given[key]
		if _, asFlag := c.typed[key]; asFlag || !given {
			return flag
		}
		if _, inEnvironment := os.LookupEnv(variableOf(key)); inEnvironment {
			return variableOf(key)
		}
		prefix = path + ": "
		return key
	})
	if text == err.Error() {
		return err
	}
	return errors.New(prefix + text)
}

// withoutByteOrderMark trims a value that the shell took from a file, as in --token "$(cat token.txt)". Of UTF-16 the
// shell drops the zero bytes, which leaves the mark and the text.
func withoutByteOrderMark(value string) string {
	for _, mark := range []string{"\ufeff", "\xff\xfe", "\xfe\xff"} {
		value = strings.TrimPrefix(value, mark)
	}
	return strings.TrimSpace(value)
}

// load fills what flags did not set from the environment and the file, which may be missing unless it is explicit.
func load(f *pflag.FlagSet, path string, explicit bool, environ []string) error {
	_, err := loadText(f, path, explicit, environ)
	return err
}

// loadText is [load], and returns the text of the file.
func loadText(f *pflag.FlagSet, path string, explicit bool, environ []string) (string, error) {
	known := map[string]bool{}
	f.VisitAll(func(fl *pflag.Flag) { known[fl.Name] = true })
	delete(known, "config") // it is too late for that
	if err := loadEnvironment(f, environ, known); err != nil {
		return "", err
	}
	text, err := cli.ReadText(path, nil)
	if errors.Is(err, fs.ErrNotExist) && !explicit {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read configuration: %w", err)
	}
	return text, loadFile(f, path, []byte(text), known)
}

// variableOf is the environment variable of a setting.
func variableOf(key string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(key, "-", "_"))
}

func loadEnvironment(f *pflag.FlagSet, environ []string, known map[string]bool) error {
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		key, ok := strings.CutPrefix(name, envPrefix)
		if !ok || name == envPrefix+"CONFIG" {
			continue
		}
		key = strings.ReplaceAll(strings.ToLower(key), "_", "-")
		if !known[key] {
			return fmt.Errorf("environment variable %s is not a setting%s", name, didYouMean(name, known, variableOf))
		}
		if err := set(f, key, value); err != nil {
			return fmt.Errorf("environment variable %s: %w", name, err)
		}
	}
	return nil
}

// loadFile reads the first YAML document of a file; see [laterDocument] for others.
func loadFile(f *pflag.FlagSet, path string, data []byte, known map[string]bool) error {
	var values map[string]any
	allDigits := func(d *json.Decoder) *json.Decoder { // as a float, 1000000 would be passed on as 1e+06
		d.UseNumber()
		return d
	}
	if err := yaml.UnmarshalStrict(data, &values, allDigits); err != nil {
		return notYAML(path, string(data), known, err)
	}
	for _, k := range slices.Sorted(maps.Keys(values)) {
		if !known[k] {
			return fmt.Errorf("%s: unknown key %q%s", path, k, didYouMean(k, known, func(k string) string { return k }))
		}
		text, err := flagText(values[k])
		if err == nil {
			err = set(f, k, text)
		}
		if err != nil {
			return fmt.Errorf("%s: %s: %w", path, k, err)
		}
	}
	return nil
}

// set gives a flag a value unless it has one from a stronger source.
func set(f *pflag.FlagSet, name, value string) error {
	fl := f.Lookup(name)
	if fl.Changed {
		return nil
	}
	if word, is := yamlBooleans()[strings.ToLower(value)]; is && fl.Value.Type() == "bool" {
		value = word
	}
	err := f.Set(name, value)
	if err == nil {
		return nil
	}
	switch kind := fl.Value.Type(); {
	case kind == "bool":
		return fmt.Errorf("%q is not a valid value: write true or false", value)
	case !slices.Contains([]string{"int", "uint"}, strings.TrimRightFunc(kind, unicode.IsDigit)):
		return fmt.Errorf("%q is not a valid value: %w", value, errors.Unwrap(err))
	case value != "" && strings.TrimFunc(value, unicode.IsDigit) == "":
		return fmt.Errorf("%q is not a valid value: the number is too large", value)
	}
	return fmt.Errorf("%q is not a valid value: write a whole number, such as %s", value, fl.DefValue)
}

// yamlBooleans are what the file takes beside true and false, and so the environment.
func yamlBooleans() map[string]string {
	return map[string]string{"yes": "true", "on": "true", "no": "false", "off": "false"}
}

// flagText writes a YAML value as one would on the command line.
func flagText(v any) (string, error) {
	switch v := v.(type) {
	case string:
		return v, nil
	case []any:
		var parts []string
		for _, e := range v {
			parts = append(parts, fmt.Sprint(e))
		}
		return strings.Join(parts, ","), nil
	case map[string]any:
		var parts []string
		for k, e := range v {
			list, several := e.([]any)
			if !several {
				list = []any{e}
			}
			for _, e := range list {
				parts = append(parts, fmt.Sprintf("%s=%v", k, e))
			}
		}
		sort.SliceStable(parts, func(i, j int) bool { // a list keeps its order
			a, _, _ := strings.Cut(parts[i], "=")
			b, _, _ := strings.Cut(parts[j], "=")
			return a < b
		})
		return strings.Join(parts, ","), nil
	case nil:
		return "", errors.New("it has no value; remove the line to get the default")
	}
	return fmt.Sprint(v), nil
}

// didYouMean names the known key that is nearest to a mistyped one.
func didYouMean(got string, known map[string]bool, show func(string) string) string {
	var names []string
	for _, k := range slices.Sorted(maps.Keys(known)) {
		names = append(names, show(k))
	}
	best := suggest.Nearest(got, names)
	if best == "" {
		return "; `rookery up --help` lists the settings"
	}
	return fmt.Sprintf("; did you mean %q?", best)
}
