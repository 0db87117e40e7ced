package policy

import (
	"context"
	"testing"
	"time"

	"sigs.k8s.io/knftables"

	"github.com/rundigitalplatform/rookery/network/nft"
)

// slowNetwork calls meanwhile when the kernel would have the rules, before Apply returns.
type slowNetwork struct {
	Network
	meanwhile func()
}

func (n slowNetwork) Apply(context.Context, knftables.Family, string, nft.State) error {
	n.meanwhile()
	return nil
}

func TestNoLookWhileRulesChange(t *testing.T) {
	c := &Controller{last: map[knftables.Family]nft.State{}, ended: endings{pause: lookMax}}
	looked := make(chan struct{})
	c.cfg.Network = slowNetwork{meanwhile: func() {
		go func() {
			c.ended.look()
			close(looked)
		}()
		select {
		case <-looked:
			t.Error("connections were judged by the old policies under the new rules")
		case <-time.After(50 * time.Millisecond):
		}
	}}
	if err := c.write(t.Context(), model{family: knftables.IPv4Family}); err != nil {
		t.Fatal(err)
	}
	<-looked
}
