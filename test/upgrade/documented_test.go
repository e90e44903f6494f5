//go:build e2e

package upgrade

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

const (
	guide     = "docs/operate/upgrades.md"
	upgrading = "UPGRADING.md"
	// f4f183ce documents its upgrade on this page.
	earlierGuide = "docs/compatibility.md"
	// Both versions go to one repository, where a stale digest still names an image.
	imageName  = "team/workpulling"
	currentTag = "current"
	pullSecret = "registry"

	sameImageWarning = "image did not change"
)

var (
	shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")
	// The conditions of these lines hold only for the first release, which has the CRD chart.
	conditionalLine = regexp.MustCompile(`(?m)^.*# only .*$`)
)

func repository() string { return imageRegistry.Address + "/" + imageName }

// documented returns the shell block of a page that holds a command, with its placeholders filled.
func (v *version) documented(page, command string) string {
	GinkgoHelper()
	text, err := os.ReadFile(filepath.Join(v.root, page))
	Expect(err).NotTo(HaveOccurred())
	var script string
	Expect(shellBlock.FindAllString(string(text), -1)).To(ContainElement(ContainSubstring(command), &script), page)
	if !released.isFirstRelease() {
		script = conditionalLine.ReplaceAllString(script, "")
	}
	return strings.NewReplacer("```sh", "", "```", "",
		"registry.example.com", imageRegistry.Address, "REPOSITORY", repository(), "TAG", currentTag).Replace(script)
}

// shell runs a script in the version's tree and returns its output.
func (v *version) shell(ctx context.Context, script string) string {
	GinkgoHelper()
	GinkgoWriter.Println("$", strings.TrimSpace(script))
	const tools = `helm() { command "$HELM" "$@"; }; kubectl() { command $KUBECTL "$@"; }; `
	cmd := exec.CommandContext(ctx, "bash", "-ec", tools+script)
	cmd.Dir = v.root
	out, err := cmd.CombinedOutput()
	Expect(err).NotTo(HaveOccurred(), "%s", out)
	return string(out)
}

// makeInstall runs the `make install` of a page, and waits until the image that it pushed runs.
func (v *version) makeInstall(ctx context.Context, page, tag, helmArgs string) {
	GinkgoHelper()
	command := regexp.MustCompile(`make install[^#\n]*`).FindString(v.documented(page, "make install IMAGE=registry.example.com"))
	out := v.shell(ctx, command+` HELM="$HELM" ARCH=`+runtime.GOARCH+" PULL_SECRET="+pullSecret+" TAG="+tag+" HELM_ARGS='"+helmArgs+"'")
	Expect(out).NotTo(ContainSubstring(sameImageWarning))
	digest, err := imageRegistry.Digest(imageName, tag)
	Expect(err).NotTo(HaveOccurred())
	v.image = repository() + "@" + digest
	v.sidecarImage = v.image
	// Older releases have no image for the sidecar.
	if digest, err := imageRegistry.Digest(imageName, "sidecar-"+tag); err == nil {
		v.sidecarImage = repository() + "@" + digest
	}
	v.awaitOperator(ctx)
}

// installRelease installs the release as its manual says.
func installRelease(ctx context.Context) {
	GinkgoHelper()
	const withScaler = "--set=scaler.enabled=true,scaler.replicas=1"
	if released.isFirstRelease() {
		released.installCRDChart(ctx)
		released.installMainChart(ctx, withScaler)
		released.sidecarImage = released.image
		return
	}
	page := "docs/operate/install.md"
	if _, err := os.Stat(filepath.Join(released.root, page)); err != nil {
		page = "README.md" // the second release has no such page
	}
	released.makeInstall(ctx, page, "released", withScaler)

	By("warning that an upgrade which sets only the tag keeps the pinned image")
	Expect(current.shell(ctx, upgradeWithoutDigest()+" --dry-run=server")).To(ContainSubstring(sameImageWarning))
}

// upgradeWithoutDigest returns the release's own upgrade command, without the reset of image.digest
// that the guides have had since 1cc25848.
func upgradeWithoutDigest() string {
	GinkgoHelper()
	page := guide
	if _, err := os.Stat(filepath.Join(released.root, earlierGuide)); err == nil {
		page = earlierGuide
	}
	return strings.TrimSuffix(strings.TrimSpace(released.documented(page, "helm upgrade")), ",image.digest=")
}

func upgradeWithMake(ctx context.Context) {
	GinkgoHelper()
	current.makeInstall(ctx, guide, currentTag, "")
	Expect(current.image).NotTo(Equal(released.image))
	Expect(current.sidecarImage).NotTo(Equal(current.image))
}

// upgradeWithHelm uses the image that upgradeWithMake has pushed.
func upgradeWithHelm(ctx context.Context) {
	GinkgoHelper()
	script := strings.TrimSpace(current.documented(guide, "helm upgrade"))
	if released.isFirstRelease() { // it was installed without the registry
		script += " --set 'imagePullSecrets[0].name=" + pullSecret + ",runtime.imagePullSecrets[0].name=" + pullSecret + "'"
	}
	Expect(current.shell(ctx, script)).NotTo(ContainSubstring(sameImageWarning))
	current.image = repository() + ":" + currentTag
	current.awaitOperator(ctx)
}

func rollBack(ctx context.Context) {
	GinkgoHelper()
	current.shell(ctx, current.documented(guide, "helm rollback"))
	released.awaitOperator(ctx)
	if released.isFirstRelease() {
		current.shell(ctx, current.documented(upgrading, "kubectl delete configmap"))
	}
}
