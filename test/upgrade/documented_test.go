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
	guide = "docs/operate/upgrades.md"
	// Both versions go to one repository, where a stale digest still names an image.
	imageName  = "team/workpulling"
	currentTag = "current"
	pullSecret = "registry"

	sameImageWarning = "image did not change"
)

var (
	shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")
	// These lines are for the CRD chart, which `make install` does not install.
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
	script = conditionalLine.ReplaceAllString(script, "")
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
	// With its own GOFLAGS, the release would compile all that its images have just compiled.
	out := v.shell(ctx, command+` GOFLAGS="${GOFLAGS:-}" HELM="$HELM" ARCH=`+runtime.GOARCH+" PULL_SECRET="+pullSecret+" TAG="+tag+" HELM_ARGS='"+helmArgs+"'")
	Expect(out).NotTo(ContainSubstring(sameImageWarning))
	digest, err := imageRegistry.Digest(imageName, tag)
	Expect(err).NotTo(HaveOccurred())
	v.image = repository() + "@" + digest
	digest, err = imageRegistry.Digest(imageName, "sidecar-"+tag)
	Expect(err).NotTo(HaveOccurred())
	v.sidecarImage = repository() + "@" + digest
	v.awaitOperator(ctx)
}

// installRelease installs the release as its manual says.
func installRelease(ctx context.Context) {
	GinkgoHelper()
	released.makeInstall(ctx, "docs/operate/install.md", "released", "--set=scaler.enabled=true,scaler.replicas=1")

	By("warning that an upgrade which sets only the tag keeps the pinned image")
	Expect(current.shell(ctx, upgradeWithoutDigest()+" --dry-run=server")).To(ContainSubstring(sameImageWarning))
}

// upgradeWithoutDigest returns the release's own upgrade command, without the reset of image.digest.
func upgradeWithoutDigest() string {
	GinkgoHelper()
	return strings.TrimSuffix(strings.TrimSpace(released.documented(guide, "helm upgrade")), ",image.digest=")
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
	Expect(current.shell(ctx, script)).NotTo(ContainSubstring(sameImageWarning))
	current.image = repository() + ":" + currentTag
	current.awaitOperator(ctx)
}
