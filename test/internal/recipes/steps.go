package recipes

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	. "github.com/onsi/gomega" //nolint:staticcheck // the steps are tests

	"github.com/workpulling/workpulling/internal/base/shell"
)

// App is the running app of the recipes. Its methods take the steps of one recipe each, and can run side by side.
type App struct {
	// Terminal must have the page's function shop.
	Terminal
	Page     *Page
	Site     string
	Database string
	Geocoder *Geocoder
	// Mails is the number of jobs that must finish while the rate-limited task has a backlog.
	Mails int
}

// Independent are the recipes that change no file.
var Independent = map[string]func(App, context.Context){
	"fan-out":     App.fanOut,
	"reindex":     App.reindex,
	"transaction": App.transaction,
	"rate limit":  App.rateLimit,
}

func (a App) await(ctx context.Context, actual any, args ...any) AsyncAssertion {
	return a.EventuallyWithOffset(1, actual).WithContext(ctx).WithArguments(args...).WithTimeout(Timeout).WithPolling(200 * time.Millisecond)
}

func (a App) python(ctx context.Context, program string) string {
	return a.Enter(ctx, "shop "+shell.Quote(program))
}

// load follows a redirect, as a browser does.
func (a App) load(ctx context.Context, method, url string) (page, location, refresh string) {
	request, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	a.Expect(err).NotTo(HaveOccurred())
	response, err := http.DefaultClient.Do(request)
	a.Expect(err).NotTo(HaveOccurred())
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	a.Expect(err).NotTo(HaveOccurred())
	a.Expect(response.StatusCode).To(Equal(http.StatusOK), "%s", body)
	return string(body), response.Request.URL.String(), response.Header.Get("Refresh")
}

func (a App) fanOut(ctx context.Context) {
	page, _, _ := a.load(ctx, http.MethodGet, a.Site)
	a.Expect(page).To(ContainSubstring(`method="post" action="/albums/7"`))
	page, location, refresh := a.load(ctx, http.MethodPost, a.Site+"/albums/7")
	a.Enter(ctx, a.Page.Command("list_photos.batch"))
	// The flow rejects the member 9, because it is no string.
	a.python(ctx, `app.client.submit({"photo": "9.jpg"}, type="thumbnail", batch="album-9")
app.client.submit({"photo": 9}, type="thumbnail", batch="album-9")
thumbnail.batch([], then=publish.prepare(album=9), resume="album-9")`)
	a.await(ctx, func() string {
		if refresh != "" {
			page, _, refresh = a.load(ctx, http.MethodGet, location)
		}
		return refresh
	}).Should(BeEmpty())
	a.Expect(page).To(Equal(`<progress value="20" max="20"></progress> 0 failed`))

	a.await(ctx, a.Jobs, "shop", "publish", "held").Should(HaveLen(1))
	a.Enter(ctx, "workpulling jobs retry shop --state held --yes")
	a.await(ctx, a.Logs, "publish").Should(ConsistOf(
		ContainSubstring("album 7 has 20 thumbnails"), ContainSubstring("album 8 has 6 thumbnails"), ContainSubstring("album 9 has 1 thumbnails")))
}

func (a App) reindex(ctx context.Context) {
	// The trigger stops a run after it has read the article, while the test holds the lock.
	db, err := pgx.Connect(ctx, a.Database)
	a.Expect(err).NotTo(HaveOccurred())
	defer db.Close(ctx)
	a.Expect(db.Exec(ctx, `SELECT pg_advisory_lock(7);
		CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(7); RETURN NEW; END';
		CREATE TRIGGER pause BEFORE INSERT ON search FOR EACH ROW EXECUTE FUNCTION pause()`)).Error().NotTo(HaveOccurred())
	const pausedRuns = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory' AND query LIKE 'INSERT INTO search%'"

	a.python(ctx, `edit(7, "old")`)
	a.await(ctx, a.Query, pausedRuns).Should(Equal("1"))
	a.Enter(ctx, a.Page.Command(`edit(7, "draft")`))
	a.await(ctx, a.Query, "SELECT count(*) FROM workpulling_outbox.jobs WHERE payload LIKE '%article%'").Should(Equal("0"))
	a.await(ctx, a.Jobs, "shop", "reindex", "blocked").Should(HaveLen(1))
	a.Expect(a.Query(ctx, pausedRuns)).To(Equal("1"))

	a.Expect(db.Exec(ctx, "SELECT pg_advisory_unlock(7)")).Error().NotTo(HaveOccurred())
	a.await(ctx, a.Jobs, "shop", "reindex", "unfinished").Should(BeEmpty())
	a.Expect(a.Jobs(ctx, "shop", "reindex", "succeeded")).To(HaveLen(2))
	a.Expect(a.Query(ctx, "SELECT words FROM search")).To(Equal("'final':1"))
}

func (a App) transaction(ctx context.Context) {
	command := a.Page.Command("place_order")
	a.Expect(a.Enter(ctx, command)).To(a.Page.shownOutput(command))

	// This constraint fails at the commit, after the job's row was inserted.
	a.Query(ctx, "ALTER TABLE orders ADD UNIQUE (cents) DEFERRABLE INITIALLY DEFERRED")
	a.Expect(a.Try(ctx, command)).Error().To(MatchError(ContainSubstring("UniqueViolation")))
	a.Expect(a.python(ctx, "print(place_order(5).result())")).To(Equal("confirmed order 3\n"))
	a.Expect(a.Query(ctx, "SELECT id FROM orders ORDER BY id")).To(Equal("1\n3"))
	a.Expect(a.python(ctx, `print(len(list(app.client.jobs(type="confirm"))))`)).To(Equal("2\n"))
}

func (a App) rateLimit(ctx context.Context) {
	a.Expect(a.Enter(ctx, a.Page.Command("locate.map"))).To(Equal("['4', '4', '4']\n"))
	earlier := len(a.Geocoder.Calls())
	a.Expect(earlier).To(Equal(4), "three addresses, and the retry after the 429")

	// The other tasks finish while the API has a backlog of over eight minutes.
	began := time.Now()
	batch := a.python(ctx, fmt.Sprintf(`batch = locate.batch(["Lima"] * 1000)
assert list(send.map(["ana@example.com"] * %[1]d)) == ["sent Hello to ana@example.com"] * %[1]d and batch.counts().unfinished
print(batch.id, end="")`, a.Mails))

	const measured, interval = 6, 500 * time.Millisecond
	a.await(ctx, func() int { return len(a.Geocoder.Calls()) }).Should(BeNumerically(">=", earlier+measured))
	// A busy machine can only delay a call, so these bounds hold on any.
	for i, call := range a.Geocoder.Calls()[earlier:] {
		a.Expect(call.Time.Sub(began)).To(BeNumerically(">=", time.Duration(i)*interval), "call %d", i)
	}

	a.python(ctx, `app.client.batch("`+batch+`").cancel()`)
	a.await(ctx, a.Jobs, "shop", "locate", "unfinished").Should(BeEmpty())
}

// Debug takes the steps of the last recipe. restart must return once the workers run the project's current code.
func (a App) Debug(ctx context.Context, restart func()) {
	for _, command := range a.Page.Script("average.options") {
		if onlyLooks := strings.HasPrefix(command, "workpulling jobs "); onlyLooks {
			a.await(ctx, a.Try, command).Should(a.Page.shownOutput(command), command)
		} else {
			a.Expect(a.Enter(ctx, command)).To(a.Page.shownOutput(command), command)
		}
	}
	a.Expect(a.Enter(ctx, `echo 'p "prices:", prices' | python3 debug.py`)).To(ContainSubstring("('prices:', [])"))
	// The copy keeps the breakpoint from a run that watches the project.
	a.Expect(a.Enter(ctx, `mkdir ../copy; cp -r *.py job.json workpulling ../copy; cd ../copy
		sed -i 's/return sum(/breakpoint(); &/' app.py
		printf 'p "before:", prices\nq\nq\n' | python3 debug.py`)).To(ContainSubstring("(Pdb) ('before:', [])"))

	a.Enter(ctx, `sed -i 's/return sum(/return 0.0 if not prices else sum(/; 1i print("with the fix")' app.py`)
	restart()
	a.Expect(a.Jobs(ctx, "shop", "average", "retrying")).To(HaveLen(1), "the back-off goes on")
	a.Enter(ctx, a.Page.Command("jobs retry"))
	a.await(ctx, a.Jobs, "shop", "average", "succeeded").Should(HaveLen(1))
}

// SetUp enters the commands that precede the first run. The test's Python already has the libraries.
func (a App) SetUp(ctx context.Context) {
	for _, command := range a.Page.Script("workpulling run") {
		if !strings.HasPrefix(command, "pip install") && !strings.HasPrefix(command, "workpulling run") {
			a.Enter(ctx, command)
		}
	}
}
