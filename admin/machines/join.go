package machines

import (
	"crypto/x509"
	"errors"
	"fmt"
)

// JoiningSuffix, after the path of the configuration file, names the mark of a machine that is being added. It is there
// from the first step until the peer runs, and a machine that has it founds no cluster.
const JoiningSuffix = ".joining"

// Cluster is the one that machines are added to.
type Cluster interface {
	// Has tells whether the peer of this name, whose CA is ca, is a member.
	Has(peer string, ca *x509.Certificate) bool
}

// markPath sets $mark to the path of the file of [JoiningSuffix].
const markPath = `mark=${ROOKERY_CONFIG:-/etc/rookery/config.yaml}` + JoiningSuffix + "\n"

// setMark puts the mark on the disk. It keeps one that is there, whose lock an earlier attempt may hold.
const setMark = markPath + `(umask 022; mkdir -p "$(dirname "$mark")"; : >>"$mark"; sync "$mark" "$(dirname "$mark")")
`

// readSettings exports the settings that joinSettings has written. It fails if they have not all arrived.
const readSettings = `while read -r setting; do export "$setting"; done; : "${ROOKERY_JOIN:?}" "${ROOKERY_TOKEN:?}"
`

func joinSettings(w Wish) string {
	return fmt.Sprintf("ROOKERY_JOIN=%s\nROOKERY_TOKEN=%s\n", w.Join, w.Token)
}

// checkStep prints the findings of `rookery check` that are not ok, each with its cure.
func checkStep(w Wish) Step {
	return Step{Does: "checking what it lacks", Text: joinSettings(w), Shown: true, Script: readSettings +
		`status=0; found=$(rookery check) || status=$?
printf '%s\n' "$found" | sed '/^ok /d'; exit $status`}
}

// finishing is a script that starts the peer, and then removes the mark. It outlives the connection, and waits for that
// of an earlier attempt, which may leave it nothing to do.
func finishing(start string) string {
	return toTheEnd(markPath + `[ -e "$mark" ] || exit 0
exec 9<"$mark"; flock 9; [ -e "$mark" ] || exit 0
{
` + start + `
} 9<&-
rm "$mark"`)
}

// The unit reads the address and the token from a file that only root can read.
const (
	unitFiles = "settings=/run/rookery-join; dropin=/run/systemd/system/rookery.service.d/join.conf\n"
	giveToken = `umask 077; mkdir -p "$(dirname $dropin)"
printf 'ROOKERY_JOIN=%s\nROOKERY_TOKEN=%s\n' "$ROOKERY_JOIN" "$ROOKERY_TOKEN" >$settings
printf '[Service]\nEnvironmentFile=%s\n' $settings >$dropin; systemctl daemon-reload
`
	takeToken = "rm -f $dropin; systemctl daemon-reload; rm -f $settings\n"
)

// joinStep starts the peer with the token. The unit keeps that for as long as a start may be pending, and is enabled only
// when it has joined. So a version that does not know the mark founds no cluster either.
func joinStep(m Machine, w Wish) Step {
	start := "rookery up --detach"
	if m.Systemd {
		start = unitFiles + giveToken + `if ! systemctl restart rookery; then
journalctl -u rookery -n 5 -o cat >&2 || true; systemctl disable -q --now rookery
` + takeToken + `exit 1
fi
systemctl enable -q rookery
` + takeToken
	}
	return Step{Does: "joining the cluster", Text: joinSettings(w), Script: readSettings + finishing(start)}
}

// resume returns what is left to do for a machine that is a peer: nothing, unless it has joined in an attempt that was
// interrupted. It is an error if the machine is not the wished member of the cluster.
func resume(m Machine, w Wish) ([]Step, error) {
	switch ca := parseCertificate(m.CA); {
	case ca == nil || w.Cluster == nil || !w.Cluster.Has(m.Name, ca):
		return nil, errors.New("it is a peer already, and no member of this cluster: `rookery status` there says more. " +
			"To leave its cluster, remove it there with `rookery peers remove`, and type `rookery reset` on it")
	case w.Name != "" && w.Name != m.Name:
		return nil, fmt.Errorf("it is a peer already, with the name %q: leave out --name, or check the address", m.Name)
	case !m.Joining:
		return nil, nil
	}
	start := "rookery up --detach"
	if m.Systemd { // a peer that was started by hand would keep the service from starting
		start = unitFiles + takeToken +
			"systemctl enable -q rookery; systemctl is-active -q rookery || rookery down; systemctl start rookery"
	}
	return []Step{{Does: "starting the peer, which has joined already", Script: finishing(start)}}, nil
}
