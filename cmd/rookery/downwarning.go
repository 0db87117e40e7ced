package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// outageTime is short, because a daemon that hangs has to be stopped too.
const outageTime = 4 * time.Second

// warnOfDown says what stops with this machine's daemon, or with its pods too. It asks at a terminal if pods of other
// peers would be paused, and fails only if the answer is no.
func warnOfDown(c *cobra.Command, pods, yes bool) error {
	kubeconfig, has := localKubeconfig() // not KUBECONFIG, which may be another peer's
	if !has {
		return nil // a witness has no API
	}
	outage, err := askOutage(c.Context(), kubeconfig)
	if err != nil {
		fmt.Fprintln(c.ErrOrStderr(), "Warning: it is not known which applications this stops:", err)
	}
	own := outage.Fenced
	if pods {
		own = outage.Stranded
	}
	for _, warning := range []string{own, outage.Quorum} {
		if warning != "" {
			fmt.Fprintln(c.ErrOrStderr(), "Warning:", printable.Line(warning))
		}
	}
	attended := cli.IsTerminal(c.InOrStdin()) && cli.IsTerminal(c.ErrOrStderr())
	return cli.Confirm(c, yes || !outage.Pauses || !attended, "Stop it anyway?")
}

func askOutage(ctx context.Context, kubeconfig string) (outage adminwire.Outage, _ error) {
	ctx, cancel := context.WithTimeout(ctx, outageTime)
	defer cancel()
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return outage, fmt.Errorf("read kubeconfig: %w", err)
	}
	client, err := adminClient(config)
	if err != nil {
		return outage, err
	}
	defer client.HTTP.CloseIdleConnections() // the daemon would wait for them
	err = peerhttp.At(client.Base, client.HTTP).Call(ctx, http.MethodPost, adminwire.Prefix+"outage", nil, &outage)
	return outage, err
}
