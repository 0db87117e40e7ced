package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/test/internal/halfdead"
	"github.com/rundigitalplatform/rookery/test/lab"
)

// faultsVariable is a regexp that selects rows of the group halfdead, such as "disk-.*/leader".
const faultsVariable = "BENCH_FAULTS"

// measureHalfDead tries the rows on one lab, and takes a new one only after a row that leaves it unfit.
func measureHalfDead(ctx context.Context, b *bench) (figures []figure, _ error) {
	wanted, err := regexp.Compile(os.Getenv(faultsVariable))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", faultsVariable, err)
	}
	rows := slices.DeleteFunc(halfdead.Rows(), func(r halfdead.Row) bool { return !wanted.MatchString(r.String()) })
	if len(rows) == 0 {
		return nil, fmt.Errorf("%s matches none of %v", faultsVariable, halfdead.Rows())
	}
	options := halfdead.Options()
	options.Tied = true
	for len(rows) > 0 && err == nil {
		err = b.inLab(ctx, options, func(l *lab.Lab) error {
			site, err := halfdead.Deploy(ctx, l)
			for whole := err == nil; whole && len(rows) > 0; rows = rows[1:] {
				var more []figure
				more, whole = b.halfDeadRow(ctx, site, rows[0])
				figures = append(figures, more...)
			}
			return errors.Join(err, ctx.Err())
		})
	}
	return figures, err
}

// halfDeadRow tries a row, and says at once how it went. whole: one writer at a time, and all is well after the cure.
func (b *bench) halfDeadRow(ctx context.Context, site *halfdead.Site, row halfdead.Row) (all []figure, whole bool) {
	name := "halfdead/" + row.String()
	o, err := site.Try(ctx, row, 75*time.Second)
	if o != nil {
		b.say(fmt.Sprintf("%s: answered %s; named %s; violations %q", name,
			after(o.Answered, o.Unanswered), after(o.Named, o.Unnamed), o.Violations))
		all = []figure{
			{name: name + "/answered", value: o.Answered.Seconds(), unit: "s", yardstick: "-", budget: 30},
			holds(name+"/named", o.Unnamed == nil), holds(name+"/one-writer", len(o.Violations) == 0),
		}
	}
	if err != nil {
		b.say(fmt.Sprintf("%s: %v", name, err))
	}
	return append(all, holds(name+"/cured", err == nil)), err == nil && len(o.Violations) == 0
}

func after(took time.Duration, givenUp error) string {
	if givenUp != nil {
		return fmt.Sprintf("never (%v)", errors.Unwrap(givenUp))
	}
	return fmt.Sprintf("after %.1f s", took.Seconds())
}

// holds is a figure for what has to be true.
func holds(name string, is bool) figure {
	f := figure{name: name, unit: "of 1", yardstick: "-", budget: 1, atLeast: true}
	if is {
		f.value = 1
	}
	return f
}
