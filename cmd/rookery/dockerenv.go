package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/internal/durable"
)

func dockerEnvCommand() *cobra.Command {
	var shell string
	var unset bool
	c := &cobra.Command{
		Use: "docker-env", Short: "Print the variables with which Docker's command line reaches the cluster", Args: cobra.NoArgs,
		Long: `With them, docker finds a container by its name on any peer, for ps, logs, exec, inspect, stats, top, events, cp,
start, stop, restart, kill and pause. It creates and removes no container. A real Docker is left alone.

Root on a peer gets that peer's socket. Anybody else gets the API's port and the rights of their kubeconfig, whose
certificate and key are copied below ~/.config/rookery/docker.`,
		Example: "  eval \"$(rookery docker-env)\" && docker ps\n  eval \"$(rookery docker-env --unset)\"",
	}
	c.Flags().StringVar(&shell, "shell", "", "bash, zsh, sh, fish, tcsh, powershell, or none for NAME=VALUE (default: by SHELL)")
	c.Flags().BoolVarP(&unset, "unset", "u", false, "print the commands that remove the variables")
	c.RunE = func(c *cobra.Command, _ []string) error {
		syntax, known := shellSyntaxes()[cmp.Or(shell, filepath.Base(os.Getenv("SHELL")))]
		if !known && shell != "" {
			return fmt.Errorf("--shell: there is no syntax for %q; write bash, zsh, sh, fish, tcsh, powershell or none", shell)
		} else if !known {
			syntax = shellSyntaxes()["sh"]
		}
		if unset {
			return syntax.print(c.OutOrStdout(), nil)
		}
		values, err := dockerVariables()
		if err != nil {
			return err
		}
		return syntax.print(c.OutOrStdout(), values)
	}
	return c
}

// shellSyntax has the formats that set and remove a variable. escape applies to a value.
type shellSyntax struct {
	set, unset string
	escape     *strings.Replacer
}

func shellSyntaxes() map[string]shellSyntax {
	sh := shellSyntax{"export %s='%s'\n", "unset %s\n", strings.NewReplacer("'", `'\''`)}
	return map[string]shellSyntax{
		"sh": sh, "bash": sh, "zsh": sh,
		"fish":       {"set -gx %s '%s';\n", "set -e %s;\n", strings.NewReplacer("'", `\'`, `\`, `\\`)},
		"tcsh":       {"setenv %s '%s';\n", "unsetenv %s;\n", sh.escape},
		"powershell": {"$Env:%s = '%s'\n", "Remove-Item Env:\\%s -ErrorAction SilentlyContinue\n", strings.NewReplacer("'", "''")},
		"none":       {"%s=%s\n", "%s=\n", strings.NewReplacer()},
	}
}

// print sets the variables that have a value, and removes the others, which may be left of another cluster.
func (s shellSyntax) print(w io.Writer, values map[string]string) error {
	var text strings.Builder
	for _, name := range []string{"DOCKER_HOST", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH", "DOCKER_CUSTOM_HEADERS"} {
		if value := values[name]; value != "" {
			fmt.Fprintf(&text, s.set, name, s.escape.Replace(value))
		} else {
			fmt.Fprintf(&text, s.unset, name)
		}
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// dockerVariables lead to this peer's socket for root, unless the command line or the environment names a cluster.
func dockerVariables() (map[string]string, error) {
	local, isPeer := localKubeconfig()
	if isPeer && os.Geteuid() == 0 && len(target.args()) == 0 && cmp.Or(os.Getenv("KUBECONFIG"), local) == local {
		return map[string]string{"DOCKER_HOST": "unix://" + dockerwire.Socket(dataDir())}, nil
	}
	cfg, err := adminConfig()
	if err != nil {
		return nil, err
	}
	home, err := os.UserConfigDir()
	if err != nil {
		return nil, fmt.Errorf("find a place for the certificates: %w; set HOME", err)
	}
	return dockerVariablesFor(cfg, filepath.Join(home, "rookery", "docker"))
}

// dockerVariablesFor writes the certificates of a kubeconfig below a directory, with the names that Docker expects.
func dockerVariablesFor(cfg *rest.Config, below string) (map[string]string, error) {
	server, err := url.Parse(cfg.Host)
	switch err := cmp.Or(err, rest.LoadTLSFiles(cfg)); {
	case err != nil:
		return nil, fmt.Errorf("read kubeconfig: %w", err)
	case len(cfg.CAData) == 0 || len(cfg.KeyData) == 0 && cfg.BearerToken == "":
		return nil, errors.New("the kubeconfig lacks the cluster's CA, or has neither a certificate nor a token, and " +
			"Docker runs no login plugin: use one that `rookery kubeconfig --user NAME` has printed on a peer")
	}
	dir := filepath.Join(below, fmt.Sprintf("%.8x", sha256.Sum256(append(cfg.CAData, cfg.CertData...))))
	err = os.MkdirAll(dir, 0o700)
	for name, data := range map[string][]byte{"ca.pem": cfg.CAData, "cert.pem": cfg.CertData, "key.pem": cfg.KeyData} {
		if err == nil && len(data) > 0 {
			err = durable.Replace(filepath.Join(dir, name), data)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("store the certificates for Docker: %w", err)
	}
	host := "tcp://" + net.JoinHostPort(server.Hostname(), cmp.Or(server.Port(), "443")) + path.Join(server.Path, dockerwire.Prefix)
	values := map[string]string{"DOCKER_HOST": host, "DOCKER_TLS_VERIFY": "1", "DOCKER_CERT_PATH": dir}
	if len(cfg.KeyData) == 0 {
		values["DOCKER_CUSTOM_HEADERS"] = "Authorization=Bearer " + cfg.BearerToken
	}
	return values, nil
}
