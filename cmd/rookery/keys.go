package main

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/cluster/keyring/tpm"
)

// keysConfig is where the keys of Secrets are.
type keysConfig struct{ File, Seal, TPM string }

func (c *keysConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&c.File, "secrets-keys-file", "", "file with the keys that Secrets are encrypted with (default: secrets-keys.yaml in --data-dir)")
	f.StringVar(&c.Seal, "secrets-keys-seal", "auto", "whether only this machine's TPM can open these keys: auto (on a new peer that has one), always or never")
	f.StringVar(&c.TPM, "tpm", string(tpm.Default), "the device of this machine's TPM 2.0")
}

func (c *keysConfig) sealing() (how keyring.Sealing, known bool) {
	how, known = map[string]keyring.Sealing{"auto": keyring.SealAuto, "always": keyring.SealAlways, "never": keyring.SealNever}[c.Seal]
	return how, known
}

func (c *keysConfig) validate() error {
	if c.File != "" && !filepath.IsAbs(c.File) {
		return fmt.Errorf("--secrets-keys-file %q is not an absolute path", c.File)
	}
	if _, known := c.sealing(); !known {
		return fmt.Errorf("--secrets-keys-seal %q: use auto, always or never", c.Seal)
	}
	return nil
}

// secretsKeys is the file with the keys of Secrets.
func (c *config) secretsKeys() keyring.File {
	how, _ := c.Keys.sealing()
	return keyring.File{Path: cmp.Or(c.Keys.File, filepath.Join(c.DataDir, "secrets-keys.yaml")), TPM: tpm.Device(c.Keys.TPM), Sealing: how}
}

// keepKeys takes those that come with a join.
func (c *config) keepKeys(encoded []byte) error {
	keys, err := keyring.Decode(encoded)
	if err != nil {
		return fmt.Errorf("read the cluster's keys of Secrets: %w", err)
	}
	return c.secretsKeys().Write(keys)
}

func backupKeysCommand() *cobra.Command {
	return &cobra.Command{Use: "keys", Short: "Print the keys of Secrets, to keep them elsewhere", Args: cobra.NoArgs,
		Long: `Prints this peer's keys of Secrets in clear text, also where they are sealed to its TPM. An
unencrypted backup of an earlier version needs them: 'rookery backup restore --secrets-keys FILE'.`,
		Example: "  (umask 077; rookery backup keys > /mnt/usb/secrets-keys.yaml)",
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := readConfig()
			if err != nil {
				return err
			}
			keys, err := cfg.secretsKeys().Read()
			if err != nil {
				return err
			}
			if len(keys) == 0 {
				return fmt.Errorf("there are no keys in %s: run this on a peer that runs pods", cfg.secretsKeys().Path)
			}
			text, err := keyring.Encode(keys)
			if err == nil {
				_, err = c.OutOrStdout().Write(text)
			}
			return err
		}}
}
