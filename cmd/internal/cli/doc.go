// Package cli holds what all of rookery's own verbs share, so that they behave as kubectl's do: output formats,
// progress, durations, text files, help, and errors for mistyped words. It knows no verb; cmd/rookery builds the tree.
//
// TestTree in cmd/rookery holds every command to these rules:
//
//   - It has a Short of at most 80 columns, without a full stop, and an Example. An example is a line
//     "  rookery …" or "  sudo rookery …" (or a pipeline with one), at most 100 columns wide, after an optional
//     line "  # what it does". Its verbs and flags must exist, and one example must call this command or one below it.
//   - Long is plain paragraphs, which help wraps anew. Lines that begin with a space are left as they are, and must
//     fit 100 columns.
//   - A command whose Use names arguments sets Args. One without Args takes no arguments. A command that only
//     holds other commands needs no RunE.
//   - A command that reports has [OutputFlag]. One that lists is called "list" with the alias "ls", or has
//     such a command below it ([AddList]).
//   - A command whose Use names a namespaced object writes it [NAMESPACE/]NAME and has -n, --namespace.
//     A list of such objects has -n and -A, --all-namespaces ([NamespaceFilter]).
//   - A command that asks a question has -y, --yes. One that can show what it would do has [DryRunFlag].
//   - A flag refuses an empty value, and a second one unless it is a list. Only settings are [Lenient].
//   - Every duration flag takes days: [Duration] or [DurationOrZero], never pflag's DurationVar.
//   - A command with more than 15 flags of its own puts each of them in a [Group].
//   - A command that talks to no cluster is marked [Local]. All others get the flags of a kubeconfig.
//
// The root adds --config to every verb. [Finish] adds help, ls for list, and the errors for unknown words,
// unknown flags, stray arguments and such values.
package cli
