package operation

import (
	"fmt"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
)

// MoveSpec is the spec of a [Move].
type MoveSpec struct {
	Namespace string `json:"namespace"`
	Claim     string `json:"claim"`
	To        string `json:"to"`
}

// Operation also locks the claims that move along, which are references from the spec's namespace. aliases may be nil.
func (s MoveSpec) Operation(along []string, aliases alias.Set) Operation {
	name := s.Namespace + "/" + s.Claim
	op := New(Move, fmt.Sprintf("Move %s to %s", aliases.Name(name), s.To), s, name)
	for _, claim := range along {
		if claim != s.Claim {
			op.Claims = append(op.Claims, claimref.Key(claim, s.Namespace))
		}
	}
	return op
}
