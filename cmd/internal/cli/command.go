package cli

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	groupKey = "rookery.io/group" // of a flag: the group's title, and its place among the groups
	localKey = "rookery.io/local" // of a command
)

// Group lists the named flags under a title of their own in help, such as "Network". Groups appear in the order of the
// calls. It panics if a flag does not exist, as pflag does if one exists twice.
func Group(flags *pflag.FlagSet, title string, names ...string) {
	place := 0
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Annotations[groupKey] != nil {
			place++
		}
	})
	for _, name := range names {
		if err := flags.SetAnnotation(name, groupKey, []string{title, strconv.Itoa(place)}); err != nil {
			panic(fmt.Sprintf("group %s: %v", title, err))
		}
	}
}

// GroupOf is the title that [Group] gave to a flag, or "".
func GroupOf(f *pflag.Flag) string {
	if group := f.Annotations[groupKey]; group != nil {
		return group[0]
	}
	return ""
}

// Local marks c, but not the commands below it, as one that talks to no cluster, and returns it.
func Local(c *cobra.Command) *cobra.Command {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[localKey] = "true"
	return c
}

// IsLocal reports whether c was marked by [Local].
func IsLocal(c *cobra.Command) bool { return c.Annotations[localKey] != "" }

// AddList gives a command that lists when it is called alone, such as "peers", the subcommand "list" (alias "ls"),
// which does the same. Call it after c has its RunE and flags.
func AddList(c *cobra.Command) {
	list := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: c.Short, RunE: c.RunE}
	list.Flags().AddFlagSet(c.Flags())
	list.Annotations = map[string]string{listKey: "true"}
	c.AddCommand(list)
}

// listKey marks a command made by AddList. Its example needs its path, which is known when the tree is whole.
const listKey = "rookery.io/list"

// Namespaces is the value of -n and -A on a command that lists objects of all namespaces unless told otherwise.
type Namespaces struct {
	only string
	all  bool
}

// NamespaceFilter gives c the flags -n, --namespace and -A, --all-namespaces. As for kubectl, -A wins over -n.
func NamespaceFilter(c *cobra.Command) *Namespaces {
	n := &Namespaces{}
	c.Flags().StringVarP(&n.only, "namespace", "n", "", "only this namespace")
	c.Flags().BoolVarP(&n.all, "all-namespaces", "A", false, "all namespaces, which is the default")
	return n
}

// Only is the namespace that was chosen, or "" for all.
func (n *Namespaces) Only() string {
	if n.all {
		return ""
	}
	return n.only
}

// Has reports whether objects of a namespace are to be listed.
func (n *Namespaces) Has(namespace string) bool { return n.Only() == "" || n.Only() == namespace }
