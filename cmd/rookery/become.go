package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/admin/machines"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
)

// foundedMark is there from before a new cluster's identity is made until its
// store has been bootstrapped: a power loss in between must not leave an identity
// without a cluster. After that it must go: a founder whose state is lost has to
// get it from the others, not to found the cluster once more.
const foundedMark = "founding"

// standing returns the identity that this machine has, nil if none yet, or why name, join and token do not fit that.
func (c *config) standing() (*identity.Identity, error) {
	if err := identity.ValidateName(c.Name); err != nil {
		return nil, err
	}
	there, err := identity.Exists(c.DataDir)
	if err != nil {
		return nil, err
	}
	if err := c.checkDisks(); err != nil {
		return nil, err
	}
	if !there {
		return nil, c.canBegin()
	}
	id, err := identity.Load(c.DataDir)
	if err != nil {
		return nil, err
	}
	if id.Name() != c.Name {
		return nil, fmt.Errorf("%s belongs to the peer %q, not %q: remove the setting `name` or start it with --name %s, "+
			"or choose another --data-dir", c.DataDir, id.Name(), c.Name, id.Name())
	}
	if c.Token == "" {
		return id, nil
	}
	token, err := cluster.ParseToken(c.Token)
	if err == nil && token.Pin != id.Pin() && id.AuthoritiesMark() == "" { // else it is of before the CA was rotated
		err = fmt.Errorf("this machine is a peer of another cluster than the token: %s", c.howToLeave())
	}
	return id, err
}

// howToLeave is the cure for a peer that is to be in another cluster.
func (c *config) howToLeave() string {
	const leave = "to leave its cluster, stop the peer and type `rookery reset`, which deletes its pods and volumes"
	if others, err := cluster.KnowsOthers(c.DataDir); err == nil && !others {
		return leave + "; then run this again"
	}
	return fmt.Sprintf("%s, and `rookery peers remove %s` on another of its peers; then run this again", leave, c.Name)
}

// existing is the identity of this machine if it is a peer that fits the settings; nil: it is none yet.
func (c *config) existing() (*identity.Identity, error) {
	if there, err := identity.Exists(c.DataDir); err != nil || !there {
		return nil, nil // the checks of a start say what is wrong with the directory
	}
	return c.standing()
}

// hasTokenOf tells whether the token is certain to be one of this peer's own cluster.
func (c *config) hasTokenOf(id *identity.Identity) bool {
	token, err := cluster.ParseToken(c.Token)
	return err == nil && token.Pin == id.Pin()
}

// canResume is an error if this machine is a peer, and `up` would go on in its cluster although another one was asked
// for. Without a token, or with one from before the CA was rotated, the hosts of `join` may well be of its own cluster,
// where they help to find the others. That is not so if somebody has typed them for a peer that is alone or runs.
func (c *config) canResume(typedJoin bool) error {
	if len(c.Join) == 0 && c.Token == "" {
		return nil
	}
	id, err := c.existing()
	if id == nil || err != nil || !typedJoin || c.hasTokenOf(id) {
		return err
	}
	if others, err := cluster.KnowsOthers(c.DataDir); err == nil && !others { // a damaged list is written anew
		return fmt.Errorf("this machine has a cluster of its own, so it cannot join one: leave --join out to resume it; %s",
			c.howToLeave())
	}
	pid, err := daemon.Running(c.DataDir)
	if err == nil && pid != 0 {
		err = fmt.Errorf("this machine's peer runs already (process %d), so --join has no effect: %s", pid, c.howToLeave())
	}
	return err
}

// canBegin is nil if a machine that is no peer yet can try to make a cluster, or to join one.
func (c *config) canBegin() error {
	const line = "`rookery token create` on a peer prints the whole line"
	switch {
	case len(c.Join) == 0 && c.Witness:
		return errors.New("a witness votes in a cluster of other machines: add --join HOST --token TOKEN; " + line)
	case len(c.Join) == 0 && c.Token == "":
		return canFound()
	case len(c.Join) == 0:
		return errors.New("--token needs --join HOST, the name or address of a peer; " + line)
	case c.Token == "":
		return errors.New("--join needs a --token; " + line)
	}
	if _, err := cluster.ParseToken(c.Token); err != nil || len(c.seeds()) > 0 {
		return err
	}
	_, err := cluster.ParseHost(c.Join[0])
	return err
}

// canFound is an error on a machine that `rookery peers add` has begun to add to a cluster. Its unit may start at any
// time without the token, as after a reboot.
func canFound() error {
	path, _ := configPath()
	mark := path + machines.JoiningSuffix
	switch _, err := os.Stat(mark); {
	case err == nil:
		return fmt.Errorf("`rookery peers add` has not finished adding this machine to a cluster: run that command again. "+
			"To make a new cluster here instead, delete %s", mark)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission): // only root can start a peer
		return nil
	default:
		return fmt.Errorf("check whether this machine is being added to a cluster: %w", err)
	}
}

// become makes or loads this peer's identity: of a new cluster, of the one to
// join, or the one it has. first says that this peer is founding its cluster.
func become(ctx context.Context, cfg config, addr netip.Addr, log *slog.Logger) (id *identity.Identity, first bool, err error) {
	if id, err = cfg.standing(); err != nil {
		return nil, false, err
	}
	mark := filepath.Join(cfg.DataDir, foundedMark)
	switch {
	case id != nil:
		if len(cfg.Join) > 0 {
			log.Info("this machine is a peer of its cluster already, it does not have to join")
		}
		_, err = os.Stat(mark)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, false, err
		}
		return id, err == nil, nil
	case len(cfg.Join) > 0:
		id, err = joinCluster(ctx, cfg, addr, log)
		return id, false, err
	}
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return nil, false, err
	}
	made, err := cfg.settings()
	if err != nil {
		return nil, false, err
	}
	id, err = identity.Create(cfg.DataDir, identity.Options{Name: cfg.Name, Addresses: []netip.Addr{addr}, Settings: made})
	if err == nil {
		log.Info("made a new cluster", "peer", cfg.Name, "address", addr)
	}
	return id, true, err
}

// joinCluster asks each host in turn.
func joinCluster(ctx context.Context, cfg config, addr netip.Addr, log *slog.Logger) (*identity.Identity, error) {
	var refusals []error
	for _, host := range cfg.Join {
		joined, err := cluster.Join(ctx, host, cfg.Token, cluster.JoinOptions{
			Dir: cfg.DataDir, Name: cfg.Name, Address: addr, Port: cfg.Port, GossipPort: cfg.GossipPort,
			Version: version, Witness: cfg.Witness, Keys: cfg.keepKeys,
			Settings: func(encoded []byte) error { return siteconfig.Joined(cfg.DataDir, encoded) },
		})
		if err == nil {
			log.Info("joined the cluster", "through", host, "podCIDR", joined.Self.PodCIDR)
			return joined.Identity, nil
		}
		refusals = append(refusals, err)
	}
	return nil, errors.Join(refusals...)
}
