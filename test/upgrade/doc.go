// Package upgrade tests Helm upgrades on a local cluster. `make test-upgrade` runs it.
//
// The specs labelled release move from the last release to this tree while jobs flow, and those
// labelled history do so with stored logs and inputs, and the one labelled app with a project of `init --tasks`. Those labelled charts take this tree's chart from
// install to uninstall. $HELM selects the Helm program.
package upgrade
