package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
)

// nextStart is how the daemon would start again. Its file may have been edited since the last time.
type nextStart struct {
	args    []string
	running *config
}

// config reads that start's own configuration. Changes of the machine's own settings are an error: a wrong port or
// directory ends a daemon, so they wait for somebody who watches.
func (n nextStart) config() (*config, error) {
	var o upOptions
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	o.flags(f)
	f.ParseErrorsAllowlist.UnknownFlags = true // --config, which is in the environment by now
	if err := f.Parse(n.args); err != nil {
		return nil, err
	}
	if err := o.cfg.readOwn(f); err != nil {
		return nil, err
	}
	edited := slices.DeleteFunc(slices.Sorted(maps.Keys(o.cfg.inEffect)), func(key string) bool {
		return ofSite(f.Lookup(key)) || o.cfg.inEffect[key] == n.running.inEffect[key]
	})
	if o.cfg.DataDir != n.running.DataDir {
		edited = append(edited, "data-dir")
	}
	if len(edited) > 0 {
		return nil, fmt.Errorf("%s was edited since the daemon started: restart it by hand first", strings.Join(edited, ", "))
	}
	return &o.cfg, nil
}

// startable is nil if the configuration does not keep the daemon from starting.
func (c *config) startable() error {
	if _, err := c.standing(); err != nil {
		return err
	}
	if err := c.validate(); err != nil {
		return errors.New(c.asStored(err.Error()))
	}
	return c.usable()
}

// plan implements [siteconfig.Daemon].
func (n nextStart) plan(site siteconfig.Values) (siteconfig.Use, error) {
	own, err := n.config()
	if err != nil {
		return siteconfig.Use{}, err
	}
	next := own.resolve(site)
	defer next.site.files.close()
	return next.use(), next.startable()
}

// check implements [siteconfig.Daemon]. It refuses what a first start would, but only what comes from the change.
func (n nextStart) check(ctx context.Context, was, site siteconfig.Values) (warnings []string, _ error) {
	own, err := n.config()
	if err != nil {
		return nil, fmt.Errorf("the daemon cannot restart by itself: %w", err)
	}
	// The values have to be right also where the peer's own win: other machines will join.
	overridden := *own
	overridden.site.own = nil
	for _, base := range []*config{&overridden, own} {
		if warnings, err = base.judgeChange(ctx, was, site); err != nil {
			return nil, err
		}
	}
	return warnings, nil
}

func (c *config) judgeChange(ctx context.Context, was, site siteconfig.Values) (warnings []string, _ error) {
	before, next := c.resolve(was), c.resolve(site)
	defer before.site.files.close()
	defer next.site.files.close()
	for _, key := range slices.Sorted(maps.Keys(next.site.unused)) {
		family := siteconfig.Family(key)
		if before.site.unused[key] == "" || !was.Of(family).Equal(site.Of(family)) {
			return nil, errors.New(next.site.unused[key])
		}
	}
	if err := next.startable(); err != nil {
		return nil, err
	}
	known, err := before.findings()
	found, unjudged := next.findings()
	if err := errors.Join(err, unjudged); err != nil {
		return nil, err
	}
	open := listeners(ctx, *before)
	found = append(found, check.Ports(slices.DeleteFunc(listeners(ctx, *next), func(p check.Port) bool {
		return slices.ContainsFunc(open, func(o check.Port) bool { return o.Network == p.Network && o.Number == p.Number })
	}))...)
	for _, f := range found {
		if f.Level == check.OK || slices.Contains(known, f) {
			continue
		}
		if f.What != whatConfiguration {
			f.Found = f.What + ": " + f.Found
		}
		text := next.asStored(f.Found + "; " + f.Cure)
		if f.Level == check.Fatal {
			return nil, errors.New(text)
		}
		warnings = append(warnings, text)
	}
	return warnings, nil
}

// findings are those of a first start that depend on the settings.
func (c *config) findings() ([]check.Finding, error) {
	made, err := c.clusterSettings()
	if err != nil {
		return nil, err
	}
	return slices.Concat(c.mistakes(check.Fatal, false), c.judgeMendable(true), c.doubts(made), c.judgeAddresses(made, true)), nil
}

// siteDaemon is the program's side of the site's settings.
func (c *config) siteDaemon(program *selfupdate.Program) *siteconfig.Daemon {
	next := nextStart{program.Args, c}
	return &siteconfig.Daemon{
		Definitions: siteDefinitions(), Serial: c.site.kept.Site.Serial, Started: c.use(),
		Parse: parseSiteSetting, Check: next.check, Plan: next.plan, Restart: program.Restart,
	}
}

// beginTrial counts a start with settings that the daemon has not run with yet. failed is for the error that ends it
// before it is ready: it has the program start again, so that the daemon comes to run without them.
func (c *config) beginTrial(restart func(), log *slog.Logger) (failed func(error)) {
	if c.site.unread != nil {
		log.Warn("the site's settings have to come from the cluster", "err", c.site.unread)
	}
	if len(c.site.unused) > 0 {
		log.Warn("some of the site's settings are not used", "reasons", c.site.unused)
	}
	kept := c.site.kept
	if kept.Before == nil || kept.GivenUp() {
		return func(error) {}
	}
	note := func() bool {
		err := kept.Write(c.DataDir)
		if err != nil {
			log.Warn("this start with new settings is not recorded", "err", err)
		}
		return err == nil
	}
	kept.Starts++
	note()
	return func(err error) {
		if kept.Failure = c.asStored(err.Error()); note() {
			restart()
		}
	}
}
