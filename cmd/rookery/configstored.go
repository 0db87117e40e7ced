package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// siteState is what a configuration has to do with the site's stored settings.
type siteState struct {
	own  siteconfig.Values // see [config.ownSiteSettings]
	bare *config           // the configuration without stored settings

	stored siteconfig.Values // those that are used
	unused map[string]string // see [siteconfig.Use]
	files  memoryFiles       // of stored
	kept   siteconfig.Copy   // on this machine, at the start
	unread error             // of that copy, or of its secrets
}

// takeStored adds the site's settings from this peer's copy, as far as they work here.
func (c *config) takeStored() {
	if c.site.bare == nil {
		bare := *c
		c.site.bare = &bare
	}
	if isPeer, err := identity.Exists(c.DataDir); err != nil || !isPeer { // the checks of a start tell the error
		return
	}
	bare := c.site.bare
	kept, unread := siteconfig.ReadCopy(c.DataDir)
	sealed := kept.Site
	if kept.GivenUp() {
		sealed = *kept.Before
	}
	site, unopened := sealed.Open(func(kv *raftstore.KV) ([]byte, error) {
		keys, unread := bare.secretsKeys().Read() // it may have some nonetheless
		plain, err := keyring.Decrypt(context.Background(), kv, keys)
		if err != nil {
			return nil, errors.Join(err, unread)
		}
		return plain, nil
	})
	next := bare.resolve(site.Values)
	if kept.GivenUp() {
		maps.Copy(next.site.unused, givenUp(kept))
	}
	next.site.bare, next.site.kept, next.site.unread = bare, kept, errors.Join(unread, unopened)
	next.installed = c.installed
	c.site.files.close()
	*c = *next
}

// givenUp has the reason for the settings that differ from those with which the daemon has last run.
func givenUp(kept siteconfig.Copy) map[string]string {
	reason := "the daemon did not start with the last change, and runs as it did before"
	if kept.Failure != "" {
		reason += ": " + kept.Failure
	}
	unused := map[string]string{}
	for key, v := range kept.Before.Values.With(kept.Site.Values) {
		if _, stays := kept.Site.Values[key]; !stays || v.Secret || !v.Equal(kept.Before.Values[key]) {
			unused[key] = reason
		}
	}
	return unused
}

// resolve returns c with the site's values for the settings that c was not given. If the daemon could not start so, it
// leaves out the families that are at fault. The caller closes its files.
func (c *config) resolve(site siteconfig.Values) *config {
	wanted := site.With(nil)
	maps.DeleteFunc(wanted, func(key string, _ siteconfig.Value) bool { _, own := c.site.own[key]; return own })
	if all, err := c.with(wanted); err == nil {
		return all
	}
	best, unused := c.clone(), map[string]string{}
	for _, family := range wanted.Families() {
		more, err := c.with(best.site.stored.With(wanted.Of(family)))
		if err == nil {
			best.site.files.close()
			best = more
			continue
		}
		for key := range wanted.Of(family) {
			unused[key] = err.Error()
		}
	}
	best.site.unused = unused
	return best
}

// clone returns a copy that has no stored settings yet.
func (c *config) clone() *config {
	next := *c
	next.given, next.inEffect = maps.Clone(c.given), maps.Clone(c.inEffect)
	next.site = siteState{own: c.site.own, unused: map[string]string{}, files: memoryFiles{}}
	return &next
}

// with returns a copy of c that has the values, or the reason why the daemon could not start with it. Without values it
// judges nothing. The caller closes its files.
func (c *config) with(values siteconfig.Values) (*config, error) {
	next, f := new(config), pflag.NewFlagSet("", pflag.ContinueOnError)
	next.flags(f)
	*next = *c.clone() // in the place of the defaults; the flags still point to these fields
	if next.site.stored = values; len(values) == 0 {
		return next, nil
	}
	err := next.setStored(f)
	if err == nil {
		err = next.validate()
	}
	if err == nil {
		_, err = next.Backup.backups()
	}
	if err != nil {
		defer next.site.files.close()
		return nil, errors.New(next.asStored(err.Error()))
	}
	return next, nil
}

func (c *config) setStored(f *pflag.FlagSet) (err error) {
	for _, key := range c.site.stored.Keys() {
		v := c.site.stored[key]
		text := v.Text
		switch {
		case !ofSite(f.Lookup(key)):
			return fmt.Errorf("version %s does not know %s as a setting of the site: upgrade this peer", version, key)
		case v.Lacking():
			return fmt.Errorf("the secret of %s is missing, as after a restore without the keys of Secrets", key)
		case namesFile(key) && len(v.Content) > 0:
			text, err = c.site.files.add(key, v.Content)
		}
		if err == nil {
			err = set(f, key, text)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		c.given[key], c.inEffect[key] = v.String(), v.String()
	}
	return nil
}

// asStored has a message call settings by their keys, and leaves out the paths that mean nothing to its reader.
func (c *config) asStored(message string) string {
	for key := range c.site.files {
		message = strings.ReplaceAll(message, c.site.files.path(key), "(the stored file)")
	}
	return flagInText.ReplaceAllStringFunc(message, func(flag string) string { return flag[2:] })
}

// readIncluded reads a file that the file of a setting names. The cluster has those with it.
func (c *config) readIncluded(key string) func(path string) ([]byte, error) {
	v, stored := c.site.stored[key]
	if !stored {
		return os.ReadFile
	}
	return func(path string) ([]byte, error) { return v.Included[path], nil }
}

// use is what the running peer is told of c.
func (c *config) use() siteconfig.Use {
	return siteconfig.Use{Effective: c.site.stored.With(c.ownValues()), Unused: c.site.unused, Own: c.ownValues}
}

// memoryFiles have the contents of stored settings, by their keys. They are on no disk, and end with the process. Only
// root can open them, also in the programs that the daemon runs.
type memoryFiles map[string]*os.File

func (m memoryFiles) add(key string, content []byte) (path string, _ error) {
	fd, err := unix.MemfdCreate(key, unix.MFD_CLOEXEC)
	if err != nil {
		return "", fmt.Errorf("make a file in memory: %w", err)
	}
	m[key] = os.NewFile(uintptr(fd), key)
	_, err = m[key].Write(content)
	return m.path(key), errors.Join(err, m[key].Chmod(0o400))
}

func (m memoryFiles) path(key string) string {
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), m[key].Fd())
}

func (m memoryFiles) close() {
	for _, file := range m {
		file.Close()
	}
}
