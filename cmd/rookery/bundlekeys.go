package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/bundle/trust"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

func bundleKeygenCommand() *cobra.Command {
	var passphraseFile string
	c := cli.Local(&cobra.Command{
		Use: "keygen NAME", Short: "Make a key pair for signing bundles", Args: cobra.ExactArgs(1),
		Long: `Writes NAME.key, which signs, and NAME.pub, which sites trust. Both are in minisign's format. Whoever has
NAME.key can pack a bundle that runs as root on every peer: keep it away from the sites, and keep a copy.`,
		Example: "  rookery bundle keygen fleet",
		RunE: func(c *cobra.Command, args []string) (err error) {
			passphrase := ""
			if passphraseFile != "" {
				if passphrase, err = readPassphrase(c, passphraseFile); err != nil {
					return err
				}
			}
			private, public, err := bundle.GenerateKey(passphrase)
			if err != nil {
				return err
			}
			if err := writeNew(args[0]+".key", private, 0o600); err != nil {
				return err
			}
			if err := writeNew(args[0]+".pub", public, 0o644); err != nil {
				return errors.Join(err, os.Remove(args[0]+".key"))
			}
			fmt.Fprintf(c.OutOrStdout(),
				"%[1]s.key signs bundles; give %[1]s.pub to `rookery bundle trust` at each site\n", args[0])
			return nil
		},
	})
	c.Flags().StringVar(&passphraseFile, "passphrase-file", "", "encrypt the private key with the passphrase in this file")
	return c
}

func writeNew(path string, data []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists already, and a key is never replaced: choose another name", path)
	}
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func readBundleKey(c *cobra.Command, path, passphraseFile string) (*bundle.PrivateKey, error) {
	text, err := cli.ReadText(path, nil)
	if err != nil {
		return nil, err
	}
	return bundle.ParsePrivateKey(text, func() (string, error) {
		if passphraseFile != "" {
			return readPassphrase(c, passphraseFile)
		}
		if !cli.IsTerminal(os.Stdin) {
			return "", errors.New("the key is encrypted: give --passphrase-file")
		}
		return askHidden(c, "Passphrase of "+path)
	})
}

// askHidden reads a line from the terminal without showing it. Ctrl-C ends it.
func askHidden(c *cobra.Command, prompt string) (string, error) {
	fd := int(os.Stdin.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		return "", fmt.Errorf("read the terminal's settings: %w", err)
	}
	fmt.Fprintf(c.ErrOrStderr(), "%s: ", prompt)
	defer fmt.Fprintln(c.ErrOrStderr())
	var typed []byte
	done := make(chan struct{})
	go func() { typed, err = term.ReadPassword(fd); close(done) }()
	select {
	case <-done:
		return string(typed), err
	case <-c.Context().Done():
		return "", errors.Join(c.Context().Err(), term.Restore(fd, before))
	}
}

// readPassphrase reads the first line of a file, or of standard input for "-".
func readPassphrase(c *cobra.Command, path string) (string, error) {
	text, err := cli.ReadText(path, interruptible(c.Context(), c.InOrStdin()))
	line, _, _ := strings.Cut(text, "\n")
	if err == nil && line == "" {
		err = fmt.Errorf("%s has no passphrase in its first line", path)
	}
	return line, err
}

// keyStore has the keys that may sign bundles.
type keyStore interface {
	Keys(ctx context.Context) ([]bundle.PublicKey, error)
	Set(ctx context.Context, key bundle.PublicKey, trusted bool) error
}

// openKeyStore returns the site's keys, or on a witness that machine's own.
func openKeyStore() (keyStore, error) {
	if votes, _ := identity.IsWitness(dataDir()); votes && len(target.args()) == 0 { // without a peer it fails
		return selfupdate.KeyFile(dataDir()), nil
	}
	api, err := dialAPI()
	if err != nil {
		return nil, err
	}
	return trust.New(api), nil
}

func trustedKeys(ctx context.Context) (store keyStore, keys []bundle.PublicKey, err error) {
	if store, err = openKeyStore(); err == nil {
		keys, err = store.Keys(ctx)
	}
	return store, keys, err
}

// readPublicKey takes a file, or the key itself.
func readPublicKey(word string) (bundle.PublicKey, error) {
	if key, err := bundle.ParsePublicKey(word); err == nil {
		return key, nil
	}
	text, err := cli.ReadText(word, nil)
	if err != nil {
		return bundle.PublicKey{}, err
	}
	key, err := bundle.ParsePublicKey(text)
	if err != nil {
		return key, fmt.Errorf("%s: %w", word, err)
	}
	return key, nil
}

func bundleTrustCommand() *cobra.Command {
	return &cobra.Command{
		Use: "trust KEY", Short: "Take bundles that this key has signed, and no unsigned ones", Args: cobra.ExactArgs(1),
		Long: `KEY is the file of a public key, or its second line. It is trusted by the whole site. A witness has keys of its
own, for updates of its program: run this there, too.`,
		Example: "  sudo rookery bundle trust fleet.pub",
		RunE: func(c *cobra.Command, args []string) error {
			key, err := readPublicKey(args[0])
			if err != nil {
				return err
			}
			store, err := openKeyStore()
			if err == nil {
				err = store.Set(c.Context(), key, true)
			}
			if err == nil {
				fmt.Fprintf(c.OutOrStdout(), "the key %s is trusted\n", key.ID())
			}
			return err
		},
	}
}

func bundleDistrustCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "distrust KEY", Short: "Take no more bundles that this key has signed", Args: cobra.ExactArgs(1),
		Long:    "KEY is an ID that 'rookery bundle keys' lists, or the file of a public key. What it has brought stays.",
		Example: "  sudo rookery bundle distrust 5F1C0A9B3D7E2468",
		RunE: func(c *cobra.Command, args []string) error {
			store, keys, err := trustedKeys(c.Context())
			if err != nil {
				return err
			}
			named, unread := readPublicKey(args[0])
			at := slices.IndexFunc(keys, func(k bundle.PublicKey) bool {
				return strings.EqualFold(k.ID(), args[0]) || unread == nil && k.Equal(named)
			})
			if at < 0 {
				return fmt.Errorf("%q is not a trusted key: `rookery bundle keys` lists them", args[0])
			}
			err = cli.Confirm(c, yes || len(keys) > 1, "It is the last key. A site without one takes any bundle. Distrust it?")
			if err == nil {
				err = store.Set(c.Context(), keys[at], false)
			}
			if err == nil {
				fmt.Fprintf(c.OutOrStdout(), "the key %s is no longer trusted\n", keys[at].ID())
			}
			return err
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask before the last key goes")
	return c
}

func bundleKeysCommand() *cobra.Command {
	c := &cobra.Command{Use: "keys", Short: "List the keys that may sign bundles", Example: "  sudo rookery bundle keys"}
	output := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		_, keys, err := trustedKeys(c.Context())
		if err != nil {
			return err
		}
		type row struct {
			ID  string `json:"id"`
			Key string `json:"key"`
		}
		rows, text := []row{}, fmt.Sprintf("%-16s   KEY\n", "ID")
		for _, key := range keys {
			rows, text = append(rows, row{key.ID(), key.String()}), text+key.ID()+"   "+key.String()+"\n"
		}
		if len(keys) == 0 {
			text = "No key is trusted: bundles are not verified, and none updates Rookery.\n"
		}
		return output.Print(c.OutOrStdout(), rows, func() error { _, err := fmt.Fprint(c.OutOrStdout(), text); return err })
	}
	return c
}
