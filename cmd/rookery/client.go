package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// localKubeconfig is the admin's on this peer, if there is one that we may read.
func localKubeconfig() (string, bool) {
	path := filepath.Join(dataDir(), "admin.kubeconfig")
	f, err := os.Open(path)
	if err != nil {
		return "", false
	}
	f.Close()
	return path, true
}

// dataDir is where a peer on this machine keeps its state.
func dataDir() string { return configured().DataDir }

// configured is the configuration of a peer on this machine; without one that can be read, where its data is as a rule.
func configured() config {
	c, err := readConfig()
	if err != nil {
		return config{DataDir: defaultDataDir} // the verbs that need more of the configuration say what is wrong with it
	}
	return c
}

// readConfig reads the configuration of a peer on this machine, from the environment and the configuration file.
func readConfig() (c config, err error) {
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(f)
	path, explicit := configPath()
	err = load(f, path, explicit, os.Environ())
	c.given = givenSettings(f)
	return c, err
}

func configPath() (path string, explicit bool) {
	if p := os.Getenv(envPrefix + "CONFIG"); p != "" {
		return p, true
	}
	return defaultConfig, false
}

// chosenKubeconfig is what --kubeconfig or KUBECONFIG names, or else that of the peer on this machine, or else
// ~/.kube/config or a pod's service account; the other flags of a kubeconfig override it.
func chosenKubeconfig() clientcmd.ClientConfig {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.WarnIfAllMissing = false // errNoCluster says it
	rules.ExplicitPath = target.kubeconfig
	if rules.ExplicitPath == "" && os.Getenv("KUBECONFIG") == "" {
		rules.ExplicitPath, _ = localKubeconfig()
	}
	if server := &target.overrides.ClusterInfo.Server; *server != "" && !strings.Contains(*server, "://") {
		if u, err := apiURL(*server, strconv.Itoa(cluster.DefaultPort)); err == nil { // else client-go says what is wrong
			*server = u.String() // client-go would choose http, which no peer serves
		}
	}
	return clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &target.overrides)
}

// clientConfig is how to reach the cluster of [chosenKubeconfig].
func clientConfig() (*rest.Config, error) {
	kubeconfig := chosenKubeconfig()
	cfg, err := kubeconfig.ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		return nil, errNoCluster()
	}
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	if cfg.Host == "" {
		return nil, errors.New("the kubeconfig names no server")
	}
	if given := target.overrides.AuthInfo; given.Token != "" && given.ClientCertificate == "" {
		// A server takes a client certificate before a token, so --token would be ignored.
		cfg.CertFile, cfg.CertData, cfg.KeyFile, cfg.KeyData = "", nil, "", nil
	}
	if target.overrides.ClusterInfo.Server == "" {
		target.peers.Redirect(cfg, kubeconfig, os.Stderr)
	}
	cfg.Wrap(target.outdated.Wrap)
	cfg.WarningHandler = rest.NewWarningWriter(os.Stderr, rest.WarningWriterOptions{Deduplicate: true})
	return cfg, nil
}

// errNoCluster says in one line why no kubeconfig was found, and what to do.
func errNoCluster() error {
	const elsewhere = "set KUBECONFIG to a file that `rookery kubeconfig` printed on a peer"
	if own := (&config{DataDir: dataDir()}); own.footprint() != nil && target.kubeconfig == "" {
		if err := own.checkDisks(); err != nil {
			return err
		}
	}
	if path := cmp.Or(target.kubeconfig, os.Getenv("KUBECONFIG")); path != "" {
		return fmt.Errorf("no cluster is known here: the kubeconfig %s is missing, empty or has no current context; "+
			"make a cluster with `sudo rookery up`, or %s", path, elsewhere)
	}
	if votes, _ := identity.IsWitness(dataDir()); votes {
		return errors.New("this machine is a witness: it only votes. Run this on another peer, or " + elsewhere)
	}
	_, unread := readConfig()
	file, err := os.Open(filepath.Join(dataDir(), "admin.kubeconfig"))
	if err == nil {
		file.Close()
	}
	switch {
	case errors.Is(err, fs.ErrPermission) || errors.Is(unread, fs.ErrPermission):
		return errors.New("no cluster is known here without root: run this with sudo, or " + elsewhere)
	case unread != nil:
		return fmt.Errorf("no cluster is known here, and the configuration does not say where its data is: %w", unread)
	}
	return errors.New("no cluster is known here: make one with `sudo rookery up`, or " + elsewhere)
}

// adminConfig is [clientConfig] for /rookery/v1. That knows no impersonation: it would act with the caller's own rights.
func adminConfig() (*rest.Config, error) {
	who := target.overrides.AuthInfo
	if who.Impersonate != "" || who.ImpersonateUID != "" || len(who.ImpersonateGroups) > 0 {
		return nil, errors.New("--as applies to the Kubernetes API only, and this verb uses Rookery's own, which is " +
			"for administrators: leave --as out, or use that user's --kubeconfig")
	}
	return clientConfig()
}

// dial returns a client for /rookery/v1.
func dial() (*adminapi.Client, error) {
	cfg, err := adminConfig()
	if err != nil {
		return nil, err
	}
	return adminClient(cfg)
}

// runFunc is the RunE of a verb.
type runFunc = func(c *cobra.Command, args []string) error

// withClient is a verb that begins with [dial].
func withClient(run func(c *cobra.Command, client *adminapi.Client, args []string) error) runFunc {
	return func(c *cobra.Command, args []string) error {
		client, err := dial()
		if err != nil {
			return err
		}
		return run(c, client, args)
	}
}

// showing is a verb that prints the answer to one request. doing begins its error.
func showing[T any](output *cli.Output, doing string, ask func(*adminapi.Client, context.Context) (T, error),
	table func(io.Writer, T) error) runFunc {
	return withClient(func(c *cobra.Command, client *adminapi.Client, _ []string) error {
		answer, err := ask(client, c.Context())
		if err != nil {
			return fmt.Errorf("%s: %w", doing, err)
		}
		return output.Print(c.OutOrStdout(), answer, func() error { return table(c.OutOrStdout(), answer) })
	})
}

func adminClient(cfg *rest.Config) (*adminapi.Client, error) {
	client, err := rest.HTTPClientFor(cfg)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	return &adminapi.Client{Base: cfg.Host, HTTP: client}, nil
}

// dialAPI returns a client for the Kubernetes API.
func dialAPI() (kubernetes.Interface, error) {
	cfg, err := clientConfig()
	if err != nil {
		return nil, err
	}
	client, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	}
	return client, nil
}

// ago writes a duration as people do: 5s, 3m, 2h, 4d.
func ago(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}
