//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	"github.com/onsi/gomega/gbytes"
)

var _ = Describe("The OCR example", Label("ocr"), func() {
	It("starts from zero workers, and continues after an eviction without reading a page twice", func(ctx context.Context) {
		const image, workers, pages = "ocr.invalid/app:test", "workpulling.dev/pool=ocr", 12
		bash(ctx, "hack/setup.sh ocr")
		loadHostImage(ctx, image, `python sleep cat pdfinfo pdftoppm tesseract /usr/share/tesseract-ocr/*/tessdata/eng.traineddata \
			/etc/fonts /usr/share/fonts/truetype/dejavu examples/ocr/{worker.py=/app/worker.py,submit.py=/app/submit.py,generate.py=/app/generate.py}`)

		b := newBed(ctx)
		for _, file := range []string{"examples/ocr/cluster.yaml", "examples/ocr/flow.yaml"} {
			Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, file, "workpulling/ocr:dev", image)).To(Succeed())
		}
		b.change(ctx, "workerpool/ocr", `{"spec": {"autoscaling": {"scaleDownDelaySeconds": 20}}}`)
		b.wait(ctx, "workpullingflow/ocr", "Ready")
		b.connectApp(ctx, "scanner", "ocr")
		b.rolledOut(ctx, "scanner")
		scanner := func(command ...string) (string, error) {
			return b.get(ctx, append([]string{"exec", "deployment/scanner", "--"}, command...)...)
		}
		Expect(scanner("python3", "generate.py", "report.pdf", strconv.Itoa(pages))).Error().NotTo(HaveOccurred())
		b.sleeps(ctx, "ocr")

		By("submitting the document")
		submitted := make(chan string, 1)
		go func() { submitted <- fmt.Sprintln(scanner("python3", "submit.py", "report.pdf")) }()
		log := func() (string, error) { return b.get(ctx, "logs", "-l", workers, "-c", "app", "--tail=-1") }
		Eventually(log).WithContext(ctx).WithPolling(200 * time.Millisecond).Should(ContainSubstring("reading page"))

		By("evicting the worker")
		pod, evicted, followed := b.pods(ctx, "ocr")[0], gbytes.NewBuffer(), make(chan error, 1)
		go func() {
			followed <- kubectl.Stream(ctx, nil, evicted, "-n", b.namespace, "logs", "-f", pod, "-c", "app")
		}()
		Eventually(ctx, evicted).WithPolling(50 * time.Millisecond).Should(gbytes.Say("reading page 3 "))
		eviction := `{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":"` + pod + `"}}`
		Expect(b.create(ctx, "/api/v1/namespaces/"+b.namespace+"/pods/"+pod+"/eviction", eviction)).To(Succeed())
		Eventually(ctx, followed).Should(Receive(BeNil()))
		Eventually(ctx, submitted).WithTimeout(4 * time.Minute).Should(Receive(HavePrefix("report.pdf: %d pages in report.pdf.txt", pages)))
		Expect(b.get(ctx, "wait", "pod", pod, "--for=delete", "--timeout=1m")).Error().NotTo(HaveOccurred())

		By("comparing the pages that the two workers began to read")
		successor, err := log()
		Expect(err).NotTo(HaveOccurred())
		reading := regexp.MustCompile(`reading page \d+`)
		before, after := reading.FindAllString(string(evicted.Contents()), -1), reading.FindAllString(successor, -1)
		AddReportEntry(fmt.Sprintf("the evicted worker read %d pages, and the next %d", len(before), len(after)))
		Expect(after).NotTo(BeEmpty(), "the evicted worker hands the document back")
		var eachOnce []string
		for page := range pages {
			eachOnce = append(eachOnce, fmt.Sprint("reading page ", page+1))
		}
		Expect(append(before, after...)).To(Equal(eachOnce))

		By("comparing the text")
		words := func(file string) []string {
			text, err := scanner("cat", "documents/"+file)
			Expect(err).NotTo(HaveOccurred())
			// Tesseract adds empty lines, and can take the "s" that starts a line for a capital.
			return strings.Fields(strings.ToLower(strings.ReplaceAll(text, "\f", " <page> ")))
		}
		Expect(words("report.pdf.txt")).To(Equal(words("report.pdf.expected")))

		By("submitting a file that is no PDF")
		refusal, err := scanner("python3", "submit.py", "report.pdf.expected")
		Expect(err).To(HaveOccurred())
		Expect(refusal).To(ContainSubstring("Reject: report.pdf.expected is not a readable PDF"))
	}, SpecTimeout(12*time.Minute))
})
