package clienttunnel

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rundigitalplatform/rookery/network/nft"
)

func TestVerdicts(t *testing.T) {
	for name, tt := range map[string]struct{ probes, controls, want string }{ // +: it comes back
		"whole":               {"++", "+", "[true]"},
		"broken":              {"---------", "++++++++", "[false]"},
		"broken, a slow link": {"---------", "--++++++", "[false]"},
		"a cut link":          {"---------", "--------", "[]"},
		"a lossy link":        {"---------", "+-+--+-+", "[]"},
		"a late answer":       {"--------+", "++++++++", "[true]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			path := Path{To: netip.MustParsePrefix("10.42.1.0/24")}
			fates, sent := map[bool]string{false: tt.probes, true: tt.controls}, map[bool]int{}
			p := Prober{
				Send: func(_ Path, control bool) error { sent[control]++; return nil },
				Counts: func(set string) ([]nft.Count, error) {
					const earlier = 7 // of another process
					control := set == controlsSet
					back := earlier + strings.Count(fates[control][:sent[control]], "+")
					return []nft.Count{{Key: path.To.Addr().AsSlice(), Packets: uint64(back)}}, nil
				},
			}
			verdicts, err := p.Probe(t.Context(), []Path{path})
			if got := fmt.Sprint(slices.Collect(maps.Values(verdicts))); got != tt.want || err != nil {
				t.Errorf("%s: got %s, %v; want %s", name, got, err, tt.want)
			}
		})
	}
}
