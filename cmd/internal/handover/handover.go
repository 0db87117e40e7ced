// Package handover is what rookery tells the kubectl that it carries when it has it run `rookery compose`. That program
// cannot read the peer's configuration itself.
package handover

// Compose is the first argument of such a call. It is not "compose", which may be a plugin of kubectl's.
const Compose = "__rookery"

// QR is the only argument of a call that draws a QR code, so that the daemon links no encoder. The text is in the
// variable QRText, where other users of the machine do not see it.
const QR, QRText = "__qr", "ROOKERYQR_TEXT"

// The variables of Compose's environment.
const (
	// Peer has the name of the peer on this machine, if there is one, and Podman the socket of this machine's Podman.
	Peer   = "ROOKERYCOMPOSE_PEER"
	Podman = "ROOKERYCOMPOSE_PODMAN"
	// DataDir is that peer's, for root only. Folders is the setting compose-folders.
	DataDir = "ROOKERYCOMPOSE_DATA_DIR"
	Folders = "ROOKERYCOMPOSE_FOLDERS"
	// Version is that of rookery.
	Version = "ROOKERYCOMPOSE_VERSION"
	// NoCluster says why no kubeconfig was found, and what to do. Not every verb needs one.
	NoCluster = "ROOKERYCOMPOSE_NO_CLUSTER"
)
