package sim

import _ "github.com/rundigitalplatform/rookery/cmd/rookery/quietqueues" // as in the daemon
