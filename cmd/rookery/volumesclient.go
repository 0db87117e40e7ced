package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup/take"
	"github.com/rundigitalplatform/rookery/api/alias/lookup"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/operation/transfer"
)

// buckets is the paragraph on S3 in the help of the verbs that store files.
const buckets = `
A bucket is s3://BUCKET/PREFIX?endpoint=https://HOST:PORT&region=REGION. Keys and what the
address lacks come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_ENDPOINT_URL, AWS_REGION
and ~/.aws/credentials.`

// volumeClient is both APIs of a cluster, which the verbs of backups and volumes need together.
type volumeClient struct {
	*adminapi.Client
	api kubernetes.Interface
}

func dialVolumes() (c volumeClient, err error) {
	if c.api, err = dialAPI(); err == nil {
		c.Client, err = dial()
	}
	return c, err
}

func (c volumeClient) transfer() transfer.Transfer { return transfer.Transfer{API: c.api, Peers: c} }

// Self implements transfer.Peers.
func (c volumeClient) Self(ctx context.Context) (string, error) {
	peers, err := c.Peers(ctx)
	if err != nil {
		return "", err
	}
	for _, p := range peers {
		if p.Self {
			return p.Name, nil
		}
	}
	return "", errors.New("the peer that answers is not in the cluster")
}

// VolumeDeleted implements save.Cluster.
func (c volumeClient) VolumeDeleted(ctx context.Context, volume string) (bool, error) {
	return take.VolumeDeleted(ctx, c.api, volume)
}

// claimNamespaceFlag gives a command the flag that [claimArgument] reads.
func claimNamespaceFlag(c *cobra.Command) {
	c.Flags().StringP("namespace", "n", "", "the claim's namespace (default: the context's)")
}

// untilHangup ends ctx when the terminal is gone, so that a file that is half written is deleted. Under nohup it
// does not.
func untilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}

// warnOfBorrowed names the claims of other namespaces that the pods of one use, for a verb that leaves these out. The verb
// does not depend on it, and has its own error if the peer cannot be asked.
func warnOfBorrowed(c *cobra.Command, namespace string) {
	api, err := dialAPI()
	if err != nil || namespace == "" {
		return
	}
	pods, err := api.CoreV1().Pods(namespace).List(c.Context(), metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return
	}
	var refs []string
	for _, pod := range pods.Items {
		refs = append(refs, claimref.All(&pod, namespace)...)
	}
	slices.Sort(refs)
	for _, ref := range slices.Compact(refs) {
		if owner, name := claimref.Split(ref, namespace); owner != namespace {
			fmt.Fprintf(c.ErrOrStderr(), "Warning: this leaves out the shared folder in claim %s: use -n %s for that.\n",
				printable.Line(lookup.Claim(c.Context(), api, owner, name)), printable.Line(owner))
		}
	}
}
