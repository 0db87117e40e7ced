package executor

import (
	"context"
	"io"

	"github.com/rundigitalplatform/rookery/volume/operation"
)

// Journal is the record of an operation, as one run has it.
type Journal interface {
	// Writer takes lines for a person, and Waits says what holds the operation up; "": nothing does.
	io.Writer
	Waits(why string)
	// Status has the stored position and the locked claims.
	Status() operation.Status
	// Enter stores a position. It fails only if the turn has ended.
	Enter(operation.Position) error
	// Lock locks claims in place of those that the operation has. It fails with an [*operation.Busy], and Conflict is
	// the one that it would return for a claim.
	Lock(claims ...string) error
	Conflict(claim string) error
	// Vacate takes the live folders of claims from the programs of their machine until the operation ends, or says which
	// programs have files open. The pods keep running.
	Vacate(ctx context.Context, claims []string) (waits string, err error)
	// Turn ends when another run is to go on. This one then takes nothing back.
	Turn() context.Context
}

// Unstored returns a journal that ends with its process and locks nothing. It is for data that no pod uses,
// and for tests.
func Unstored(out io.Writer) Journal { return &unstored{Writer: out, turn: context.Background()} }

type unstored struct {
	io.Writer
	turn   context.Context
	status operation.Status
}

func (*unstored) Waits(string)                        {}
func (u *unstored) Status() operation.Status          { return u.status }
func (u *unstored) Enter(at operation.Position) error { u.status.Position = at; return nil }
func (u *unstored) Lock(claims ...string) error       { u.status.Claims = claims; return nil }
func (*unstored) Conflict(string) error               { return nil }
func (u *unstored) Turn() context.Context             { return u.turn }

func (*unstored) Vacate(context.Context, []string) (string, error) { return "", nil }
