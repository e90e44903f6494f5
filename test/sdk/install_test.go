//go:build sdk

package sdk

import (
	"os"
	"os/exec"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
)

// TestInstall runs the project of init --sdk with its own copy of the SDK, and with each package instead.
func TestInstall(t *testing.T) {
	files := t.TempDir()
	environment := append(os.Environ(), "FILES="+files, "WORKPULLING="+absolute(t, *binary), "PYTHONPATH=installed",
		"npm_config_audit=false", "npm_config_fund=false", "npm_config_prefer_offline=true")
	shell := func(t *testing.T, dir, script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, environment, t.Output()
		out, err := cmd.Output()
		NewWithT(t).Expect(err).NotTo(HaveOccurred(), "%s\n%s", script, out)
		return string(out)
	}
	// The clone holds the files as they are now, even if they are not committed.
	shell(t, "../..", `hack/sdk-packages.sh 1.2.3-rc.1 "$FILES"
		mkdir "$FILES/clone"
		git ls-files --cached --others --exclude-standard sdk package.json .gitignore | tar -cT - | tar -xC "$FILES/clone"`)

	const (
		pip = "rm -r workpulling; python3 -m pip install --quiet --no-index --no-deps --no-build-isolation --target installed "
		npm = "rm -r workpulling; npm pkg delete dependencies.workpulling; npm install "
		// Jest cannot require an ES module.
		check = `npm run check; node --no-experimental-require-module -e 'require("workpulling/testing")'`
	)
	submit := map[string]string{"python": "python3 submit.py", "node": "npx tsx submit.ts"}
	for _, c := range []struct{ language, from, install string }{
		{"python", "copy", "mypy --strict ."},
		{"python", "wheel", pip + `"$FILES/workpulling-1.2.3rc1-py3-none-any.whl"; mypy --strict app.py submit.py`},
		{"python", "clone", pip + `"$FILES/clone/sdk/python[fast]"`},
		{"node", "copy", "npm install; npm run check"},
		{"node", "tarball", npm + `"$FILES/workpulling-node-1.2.3-rc.1.tgz";` + check},
		{"node", "clone", `npm install --prefix "$FILES/clone" --no-package-lock;` + npm + `"./$(npm pack --silent "$FILES/clone")";` + check},
	} {
		t.Run(c.language+"/"+c.from, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			shell(t, dir, `"$WORKPULLING" init . --name words --sdk --language `+c.language+"; "+c.install)
			run := exec.Command(absolute(t, *binary), "run", "-f", "flow.yaml", "--listen", "none", "--quiet")
			run.Dir, run.Env = dir, environment
			testkit.Spawn(t, run)
			awaitData(t, dir)
			NewWithT(t).Expect(shell(t, dir, "timeout 60 "+submit[c.language]+" one two three")).To(MatchRegexp(`^\{ ?'?words'?: 3 ?\}\n$`))
		})
	}
}
