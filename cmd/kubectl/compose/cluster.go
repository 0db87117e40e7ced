package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/cmd/internal/handover"
)

// noClusterError says that no kubeconfig names a cluster, and what to do.
type noClusterError string

func (e noClusterError) Error() string { return string(e) }

// client is for the cluster that the flags and the environment name. Without one it is an error, with a client that has
// no Config.
func (s *session) client() (deploy.Client, error) {
	client := deploy.Client{
		DryRun: s.dryRun, Report: s.report(), LocalPeer: os.Getenv(handover.Peer), Podman: os.Getenv(handover.Podman),
		DataDir: os.Getenv(handover.DataDir), Folders: os.Getenv(handover.Folders),
	}
	if why := os.Getenv(handover.NoCluster); why != "" && *s.cluster.KubeConfig == "" && *s.cluster.APIServer == "" {
		return client, noClusterError(why)
	}
	config, err := s.cluster.ToRESTConfig()
	if clientcmd.IsEmptyConfig(err) {
		return client, noClusterError(cmp.Or(os.Getenv(handover.NoCluster), "the kubeconfig names no cluster"))
	} else if err != nil {
		return client, fmt.Errorf("read kubeconfig: %w", err)
	}
	if *s.cluster.APIServer == "" {
		s.failover.Redirect(config, s.cluster.ToRawKubeConfigLoader(), s.ErrOut)
	}
	config.Wrap(s.outdated.Wrap)
	shared, err := rest.HTTPClientFor(config)
	if err != nil {
		return client, fmt.Errorf("read kubeconfig: %w", err)
	}
	client.Config, s.server = config, config.Host
	client.Peers = peers{&adminapi.Client{Base: config.Host, HTTP: shared}, config.Impersonate.UserName != ""}
	return client, nil
}

// explain is the text of err. A request that the peer has not answered is worded as by rookery's other verbs.
func (s *session) explain(err error) string {
	failed, is := errors.AsType[*url.Error](err)
	if !is || !strings.HasPrefix(failed.URL, s.server+"/") || !errors.As(failed, new(*net.OpError)) {
		return err.Error()
	}
	return strings.ReplaceAll(err.Error(), failed.Error(),
		fmt.Sprintf("reach the peer at %s: %v; is rookery running there?", s.server, failed.Err))
}

// preferToken has --token count: a server takes a client certificate before a token.
func (s *session) preferToken(config *rest.Config) *rest.Config {
	if *s.cluster.BearerToken != "" && *s.cluster.CertFile == "" {
		config.CertFile, config.CertData, config.KeyFile, config.KeyData = "", nil, "", nil
	}
	return config
}

// peers is a transfer.Peers.
type peers struct {
	*adminapi.Client
	impersonating bool
}

// Self is the name of the peer that answers.
func (p peers) Self(ctx context.Context) (string, error) {
	if p.impersonating { // /rookery/v1 would act with the caller's own rights
		return "", errors.New("--as applies to the Kubernetes API only: leave it out, or use that user's --kubeconfig")
	}
	all, err := p.Peers(ctx)
	if err != nil {
		return "", err
	}
	for _, peer := range all {
		if peer.Self {
			return peer.Name, nil
		}
	}
	return "", errors.New("the peer that answers is not in the cluster")
}
