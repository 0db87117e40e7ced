package found

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/docker/go-units"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Name is what the Compose files call the item.
func (i Item) Name() string { return alias.Of(i.Claim).Source }

// String lists the offered data, in lines for a terminal.
func (o Offer) String() string {
	var text strings.Builder
	text.WriteString("this machine's disks have data of this project from an earlier installation:\n")
	files := false
	for _, i := range o.Items {
		line := i.Name() + ": " + Describe(*i.Data)
		if i.Data.Namespace != i.Claim.Namespace || i.Data.Claim != i.Claim.Name {
			line += ", where it is " + owner(*i.Data)
		}
		if i.Remade {
			line += "; the present directory was made later, and has newer files"
		}
		fmt.Fprintf(&text, "  %s\n", printable.Line(line))
		files = files || i.Place.hasFiles()
	}
	for _, i := range o.Empty {
		fmt.Fprintf(&text, "  %s: no data was found, so it begins empty\n", printable.Line(i.Name()))
	}
	if files {
		text.WriteString("If these paths have other files now, those are kept as *.rookery-kept-*.\n")
	}
	return text.String()
}

// Describe says what data is, how old, and where.
func Describe(f folder.Found) string {
	what := "the primary"
	if f.Copy {
		what = "a copy, which may lack later writes"
	}
	if !f.Changed.IsZero() {
		age := strings.ToLower(units.HumanDuration(time.Since(f.Changed)))
		what += fmt.Sprintf(", last changed %s (%s ago)", f.Changed.Local().Format(time.DateTime), age)
	}
	return what + ", in " + f.Dir
}

func owner(f folder.Found) string { return f.Namespace + "/" + cmp.Or(f.Source, f.Claim) }

// unwanted is why data is not offered that could be, and how to get it.
func unwanted(f folder.Found) string {
	return fmt.Sprintf("no new volume takes it. `rookery pools extract %s` copies it out. To use it in the place of all present "+
		"data, run `rookery compose down`, `rookery delete namespace %s`, and `up` again", alias.Quote(f.Dir), f.Namespace)
}

// taken is why a claim that exists does not get its data, and what would change that.
func taken(claim *v1.PersistentVolumeClaim) string {
	return fmt.Sprintf("the claim %s/%s exists already, without that data. If nobody needs that claim, run `rookery compose "+
		"down`, `rookery -n %[1]s delete pvc %[2]s`, and `up` again", claim.Namespace, claim.Name)
}

// Warnings has a sentence for each piece of data that is not offered, or may not have been found.
func (o Offer) Warnings() (all []string) {
	for _, i := range o.Newer {
		all = append(all, fmt.Sprintf("%s keeps its files, which are newer than its data from an earlier installation: %s. To use "+
			"that instead, move the files away before the first `up`", i.Place.Path, Describe(*i.Data)))
	}
	for _, f := range o.Others {
		why := cmp.Or(f.Refused, unwanted(f))
		all = append(all, fmt.Sprintf("data of %s is not used (%s): %s", owner(f), Describe(f), why))
	}
	return append(all, o.Unread...)
}

// MissingError says what to do about the items that cannot get their data.
func (o Offer) MissingError() error {
	var lines []string
	choices := ""
	for _, i := range o.Missing {
		if i.Data != nil {
			lines = append(lines, fmt.Sprintf("%s has data from an earlier installation in %s, which is not taken: %s.",
				i.Name(), i.Data.Dir, i.Data.Refused))
			continue
		}
		choices = coverChoices
		lines = append(lines, fmt.Sprintf("%s is left from a live folder, and lacks its files (see %s in it). "+
			"No pool was found that has them for the claim %s/%s.", i.Place.Path, folder.Notice, i.Claim.Namespace, i.Claim.Name))
	}
	return fmt.Errorf("%s\n%sNothing was changed. To begin without any earlier data, add --found=ignore",
		printable.Text(strings.Join(lines, "\n")), choices)
}

const coverChoices = `Do one of these, and run "up" again:
  mount the disk that has the pool, or name its directory to "rookery pools add"
  find the data in "rookery volumes kept", and give it to that claim: "rookery volumes restore ID --as CLAIM"
  restore the project from a backup, and rename the folder
`

// Choices follows [Offer.String] if nobody has answered.
const Choices = `Nothing was changed. Run "rookery compose up -d" with one of these:
  --found=use      gives the services that data, which is not copied for that
  --found=ignore   begins without it, and leaves it on its disk`
