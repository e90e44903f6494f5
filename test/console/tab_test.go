//go:build browser

package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	. "github.com/onsi/gomega"
	"github.com/onsi/gomega/types"
)

// tab is a tab of Chromium. Its test fails if a page logs anything, which includes a violation of
// the content security policy, or if it asks another host.
type tab struct {
	*WithT
	t   *testing.T
	ctx context.Context

	mu                 sync.Mutex
	messages, requests []string
	// expected are parts of the messages that the test provokes.
	expected []string
}

func openBrowser(t *testing.T, url string) *tab {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.DisableGPU, chromedp.WindowSize(1280, 900), chromedp.StartTimeout(timeout),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
	ctx, cancel := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	t.Cleanup(cancel)
	return openTab(ctx, t, url)
}

func openTab(browser context.Context, t *testing.T, url string) *tab {
	t.Helper()
	ctx, cancel := chromedp.NewContext(browser, chromedp.WithNewWindow(false))
	b := &tab{WithT: newGomega(t), t: t, ctx: ctx}
	b.Expect(chromedp.Listen(ctx, func(event any) {
		if sent, ok := event.(*network.EventRequestWillBeSent); ok {
			b.record(&b.requests, sent.Request.URL)
		}
	})).To(Succeed())
	var reading sync.WaitGroup
	messages := chromedp.Console(ctx)
	reading.Go(func() {
		for message, err := range messages {
			if err != nil {
				return
			}
			b.record(&b.messages, message.String())
		}
	})
	t.Cleanup(func() {
		if t.Failed() {
			text, _ := b.text("body")
			t.Logf("the page showed:\n%.1000q", text)
		}
		cancel()
		reading.Wait()
		for _, message := range b.messages {
			if !slices.ContainsFunc(b.expected, func(part string) bool { return strings.Contains(message, part) }) {
				t.Errorf("the page logged: %s", message)
			}
		}
		b.Expect(b.requested()).To(HaveEach(HavePrefix("http://127.0.0.1:")))
	})
	b.do(chromedp.Navigate(url))
	return b
}

// openLink opens a second tab in front of this one, and waits for a text in it.
func (b *tab) openLink(url, text string) *tab {
	b.t.Helper()
	other := openTab(b.ctx, b.t, url)
	other.bringToFront()
	other.sees("main", text)
	return other
}

func (b *tab) bringToFront() {
	b.t.Helper()
	b.Expect(chromedp.Call(b.ctx, page.BringToFront, cdp.Empty{})).Error().NotTo(HaveOccurred())
}

func (b *tab) record(list *[]string, entry string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	*list = append(*list, entry)
}

func (b *tab) requested() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.requests)
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	b.Expect(chromedp.Do(ctx, steps...)).To(Succeed())
}

// eval returns the value of a JavaScript expression as a string.
func (b *tab) eval(expression string) (string, error) {
	return chromedp.Run(b.ctx, chromedp.Evaluate[string]("String("+expression+")"))
}

func (b *tab) text(selector string) (string, error) {
	return b.eval(fmt.Sprintf("document.querySelector(%q)?.innerText", selector))
}

// sees waits until the first element that matches a selector shows a text.
func (b *tab) sees(selector, text string) {
	b.t.Helper()
	b.Eventually(b.text).WithArguments(selector).Should(ContainSubstring(text))
}

func (b *tab) awaits(expression string, matcher types.GomegaMatcher) {
	b.t.Helper()
	b.Eventually(b.eval).WithArguments(expression).Should(matcher)
}

func (b *tab) click(selector string) {
	b.t.Helper()
	b.do(chromedp.Click(chromedp.CSS(selector), chromedp.NodeVisible))
}

// press sends each key's text with its keydown as a keyboard does, so that a shortcut can suppress it.
func (b *tab) press(keys string) {
	b.t.Helper()
	for _, key := range keys {
		events := kb.Encode(key)
		if len(events) == 3 { // down, text, up
			events[0].Text = events[1].Text
			events = slices.Delete(events, 1, 2)
		}
		for _, event := range events {
			b.Expect(chromedp.Call(b.ctx, input.DispatchKeyEvent, *event)).Error().NotTo(HaveOccurred())
		}
	}
}

// confirm checks the open question, and agrees.
func (b *tab) confirm(question string) {
	b.t.Helper()
	b.sees("dialog[open]", question)
	b.click("#proceed")
}
