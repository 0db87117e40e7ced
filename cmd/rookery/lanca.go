package main

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/network/ingress/lanca"
)

// lanCAPatience is how long the leader may take to make the CA, with an election before.
const lanCAPatience = 30 * time.Second

func lanCACommand() *cobra.Command {
	return &cobra.Command{
		Use: "lan-ca", Short: "Print the CA that browsers import, for Ingresses and the console", Args: cobra.NoArgs,
		Long: `Prints the certificate of the LAN's CA, which can sign only for names in lan-zone and for the
peers' addresses. It is made the first time that an administrator asks for it.`,
		Example: "  rookery lan-ca > rookery-lan.crt",
		RunE:    func(c *cobra.Command, _ []string) error { return printLANCA(c, false) },
	}
}

func rotateLANCACommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "lan-ca", Short: "Replace the CA that browsers import, and print the new one", Args: cobra.NoArgs,
		Long: `Makes a new CA for the LAN, with a new key. Every device warns until it has imported the new
one. Remove the old one there: whoever has its key is trusted for as long as it stays.
At a terminal it asks first.`,
		Example: "  rookery rotate lan-ca > rookery-lan.crt",
		RunE: func(c *cobra.Command, _ []string) error {
			const question = "Every device will warn until it has imported the new CA; " +
				"`rookery lan-ca` prints the present one.\nReplace it?"
			if err := cli.Confirm(c, yes || !cli.IsTerminal(c.InOrStdin()), question); err != nil {
				return err
			}
			return printLANCA(c, true)
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}

func printLANCA(c *cobra.Command, replace bool) error {
	api, err := dialAPI()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context(), lanCAPatience)
	defer cancel()
	secrets := api.CoreV1().Secrets(metav1.NamespaceSystem)
	if replace {
		if err := lanca.Discard(ctx, secrets); err != nil {
			return fmt.Errorf("replace the CA of the LAN: %w", err)
		}
	}
	text, err := lanca.Fetch(ctx, secrets)
	if apierrors.IsForbidden(err) && !replace { // the certificate is for everybody, the Secret is not
		text, err = api.Discovery().RESTClient().Get().AbsPath(lanca.Path).DoRaw(ctx)
		if apierrors.IsNotFound(err) {
			return fmt.Errorf("the LAN has no CA yet: ask an administrator to run `rookery lan-ca`")
		}
	}
	if err != nil {
		return fmt.Errorf("get the CA of the LAN: %w", err)
	}
	all, err := cert.ParseCertsPEM(text)
	if err != nil {
		return fmt.Errorf("read the CA of the LAN: %w", err)
	}
	if _, err := c.OutOrStdout().Write(text); err != nil {
		return err
	}
	fmt.Fprint(c.ErrOrStderr(), describeLANCA(all[0]))
	return nil
}

// describeLANCA says what the CA is good for, and has its fingerprint as phones and openssl show it.
func describeLANCA(ca *x509.Certificate) string {
	scope := lanca.ScopeOf(ca)
	fingerprint := strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(ca.Raw)), " ", ":")
	text := fmt.Sprintf("%s is for %s.\nSHA-256: %s\n", ca.Subject.CommonName, scope, fingerprint)
	if scope.Zone == "" {
		text += "It covers the console, but no host of an Ingress, since lan-zone is not set. For those, run\n" +
			"`rookery settings set lan-zone=home.arpa`, and import what this command prints then.\n"
	}
	return text
}
