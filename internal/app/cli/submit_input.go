package cli

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/cli/rows"
	"github.com/workpulling/workpulling/internal/app/taskcheck"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	stdinPath = "-"
	// batchIDLength is the length of a batch id that is a digest or random.
	batchIDLength = 16
	// maxBatchName leaves room for the user's name within batches.MaxNameBytes.
	maxBatchName = 100
)

// input is a file or standard input.
type input struct {
	path string
	// stream is set if the input can be read only once. Its size is unknown then.
	stream bool
	size   int64
	// digest is set once it is needed.
	digest string
	// positions is the position of the last row that was submitted or refused.
	positions int
	// longName replaces the name of its result, if another input has the same.
	longName string
}

func (in *input) name() string {
	if in.path == stdinPath {
		return "standard input"
	}
	return in.path
}

// resultName is the name that the batch keeps for a whole file. It tells nothing of the directories
// outside the working directory.
func (in *input) resultName() string {
	switch {
	case in.stream:
		return ""
	case filepath.IsLocal(in.path):
		return filepath.ToSlash(filepath.Clean(in.path))
	}
	return filepath.Base(in.path)
}

func hasStream(inputs []*input) bool {
	return slices.ContainsFunc(inputs, func(in *input) bool { return in.stream })
}

// findInputs fails if a file is missing, before any job is submitted.
func findInputs(paths []string) (inputs []*input, err error) {
	if len(paths) == 0 {
		paths = []string{stdinPath}
	}
	for i, path := range paths {
		in := &input{path: path, stream: true}
		if path != stdinPath {
			info, err := os.Stat(path)
			if err != nil {
				return nil, usagef("cannot read %s: %w", path, errors.Unwrap(err))
			} else if info.IsDir() {
				return nil, usagef("%s is a directory; name its files, as in %s", path, filepath.Join(path, "*"))
			}
			in.stream, in.size = !info.Mode().IsRegular(), info.Size()
		} else if slices.Contains(paths[:i], stdinPath) {
			return nil, usagef("standard input can be read only once")
		}
		inputs = append(inputs, in)
	}
	distinguishResults(inputs)
	return inputs, nil
}

// inputReader turns the inputs into jobs, and gives them their ids.
type inputReader struct {
	flags  *submitFlags
	stdin  io.Reader
	inputs []*input
	report *submitReport
	task   taskcheck.Task
	// batchID is given or random. If it is empty, each file has its digest.
	batchID string
	// uses counts the inputs of each batch id.
	uses map[string]int
	// fieldIDs has digests of the ids so far, with --replace and --id-field. Without it, a row would
	// silently replace an earlier row of the same input.
	fieldIDs map[[16]byte]struct{}
	// textWarning is given for the first job that has a type and is not JSON.
	textWarning sync.Once
}

func newInputReader(flags *submitFlags, stdin io.Reader, inputs []*input, report *submitReport, task taskcheck.Task) *inputReader {
	r := &inputReader{flags: flags, stdin: stdin, inputs: inputs, report: report, task: task, batchID: flags.batchID, uses: map[string]int{}}
	if flags.replace && flags.read.IDField != "" {
		r.fieldIDs = map[[16]byte]struct{}{}
	}
	at := slices.IndexFunc(inputs, func(in *input) bool { return in.stream })
	report.unrepeatable = at >= 0 && r.batchID == "" && flags.read.IDField != ""
	if at >= 0 && r.batchID == "" && flags.read.IDField == "" && flags.id == "" {
		r.batchID = randomBatchID()
		report.rerunFlags = " --batch-id " + r.batchID
		report.notef("The batch id is random, because %s can be read only once. To repeat this batch, add --batch-id %s", inputs[at].name(), r.batchID)
	}
	return r
}

func randomBatchID() string { return strings.ToLower(rand.Text()[:batchIDLength]) }

// batchName returns the name of the one batch that the jobs of all inputs join, or "" for none. Unless
// an input can be read only once, a rerun has the same name.
func (r *inputReader) batchName(ctx context.Context) string {
	switch {
	case r.flags.noBatch:
		return ""
	case len(r.batchID) > maxBatchName || r.batchID != "" && batches.CheckName(r.batchID) != nil:
		r.report.notef("The flow keeps no record of this batch, because its name has more than %d bytes, a | or a control character.", maxBatchName)
		return ""
	case r.batchID != "":
		return r.batchID
	case hasStream(r.inputs):
		return randomBatchID()
	}
	var digests []string
	for _, in := range r.inputs {
		if r.isWholeAndTooLarge(in) {
			continue
		}
		if digest, err := r.digest(ctx, in); err == nil { // read reports an error
			digests = append(digests, digest)
		}
	}
	if len(digests) == 1 {
		return digests[0]
	}
	sum := sha256.Sum256([]byte(strings.Join(digests, "")))
	return hex.EncodeToString(sum[:])[:batchIDLength]
}

func (r *inputReader) jobs(ctx context.Context) iter.Seq[client.Submission] {
	return func(yield func(client.Submission) bool) {
		r.findColumns()
		if err := r.checkHeaders(); err != nil {
			r.report.stop(err)
			return
		}
		for _, in := range r.inputs {
			if ctx.Err() != nil || !r.read(ctx, in, yield) {
				return
			}
		}
	}
}

// findColumns gives -o csv the columns of several files, because its header precedes all rows.
func (r *inputReader) findColumns() {
	if !r.flags.csv || r.flags.output.format != outputCSV || len(r.inputs) == 1 {
		return
	}
	for _, in := range r.inputs {
		file, err := os.Open(in.path)
		if err != nil {
			continue // read reports it
		}
		for range rows.CSV(file, r.csvOptions(in)) {
			break
		}
		_ = file.Close()
	}
}

func (r *inputReader) csvOptions(in *input) rows.Options {
	options := r.flags.read
	options.TSV, options.OnColumns = strings.EqualFold(filepath.Ext(in.path), ".tsv"), r.report.useColumns
	return options
}

// cells returns what -o csv shows of a row's input.
func (r *inputReader) cells(in *input, row rows.Row) []string {
	switch {
	case r.flags.output.format != outputCSV:
		return nil
	case r.flags.csv:
		return row.Cells
	case r.flags.lines:
		return []string{string(row.Text)}
	}
	return []string{in.name()}
}

// read yields the jobs of one input, and returns false once yield does.
func (r *inputReader) read(ctx context.Context, in *input, yield func(client.Submission) bool) bool {
	content, batch, err := r.open(ctx, in)
	if err != nil {
		job := submittedJob{File: in.name(), restUnread: !errors.Is(err, errFileTooLarge)}
		r.report.refuse(r.report.add(job, r.cells(in, rows.Row{})), err.Error())
		return true
	}
	defer content.Close()
	empty := true
	for row := range r.split(in, io.TeeReader(content, &r.report.bytesRead), r.report.notef) {
		if err := r.headerMisfit(in, row); err != nil {
			r.report.stop(err)
			return false
		}
		empty, in.positions = false, max(in.positions, row.Position)
		job := r.report.add(submittedJob{File: in.name(), Line: row.Line, restUnread: row.RestUnread}, r.cells(in, row))
		if row.Position > 0 || row.RestUnread {
			job.batch = batch
		}
		if row.Err != nil {
			r.report.refuse(job, row.Err.Error())
			continue
		}
		if r.repeatsID(row.ID) {
			r.report.refuse(job, "an earlier row has the same id, and this one would replace it")
			continue
		}
		if r.flags.replace && fullIDOfTask.MatchString(row.ID) {
			r.report.refuse(job, "the id is a task's full id, which this command cannot replace. "+jobjson.CorrectionAdvice)
			continue
		}
		next := r.submission(in, batch, row)
		job.resultName = next.File
		if r.flags.eventType != "" && r.flags.read.ContentType == "" && strings.HasPrefix(row.ContentType, "text/") {
			r.textWarning.Do(func() {
				r.report.notef("Warning: %s is not JSON, which the tasks of the SDKs need, so it is submitted as text. "+
					"For one JSON value on each line, use --lines. If text is intended, add --content-type text/plain", job.place())
			})
		}
		if r.report.expect(job); !yield(next) {
			return false
		}
	}
	if empty {
		r.report.notef("%s has no rows.", in.name())
	}
	return true
}

func (r *inputReader) submission(in *input, batch string, row rows.Row) client.Submission {
	job := r.flags.job
	job.ID = cmp.Or(row.ID, strconv.Itoa(row.Position))
	if batch != "" {
		job.ID = batch + "-" + job.ID
	}
	job.ID = cmp.Or(r.flags.id, job.ID)
	job.Payload, job.Key = row.Payload, cmp.Or(row.Key, job.Key)
	job.ContentType = cmp.Or(r.flags.read.ContentType, row.ContentType)
	var compact bytes.Buffer
	isAppsJSON := r.flags.id != "" && job.ContentType == "application/json"
	if isAppsJSON && json.Compact(&compact, job.Payload) == nil { // the SDKs write no spaces, and a repeat needs equal bytes
		job.Payload = compact.Bytes()
	}
	if !r.flags.lines && !r.flags.csv {
		job.File = cmp.Or(in.longName, in.resultName())
	}
	return job
}

// fullIDOfTask matches the start of the id of a job that an SDK has submitted. As a row's id, it would name another job.
var fullIDOfTask = regexp.MustCompile(`^(\|[^|]+|batches/[^|]+)\|.`)

// repeatsID notes a row's id, and reports whether the row would replace an earlier one.
func (r *inputReader) repeatsID(id string) bool {
	if r.fieldIDs == nil {
		return false
	}
	sum := sha256.Sum256([]byte(id))
	_, repeats := r.fieldIDs[[16]byte(sum[:16])]
	r.fieldIDs[[16]byte(sum[:16])] = struct{}{}
	return repeats
}

// open returns an input's content and its batch id, which is empty if the ids are fields alone.
func (r *inputReader) open(ctx context.Context, in *input) (content io.ReadCloser, batch string, err error) {
	if in.path == stdinPath {
		if isTerminal(r.stdin) {
			r.report.notef("Reading standard input; Ctrl-D ends it.")
		}
		return io.NopCloser(r.stdin), r.nextBatch(r.batchID), nil
	}
	if r.isWholeAndTooLarge(in) {
		return nil, r.nextBatch(r.batchID), errFileTooLarge
	}
	file, err := os.Open(in.path)
	if err != nil {
		return nil, r.nextBatch(r.batchID), errors.Unwrap(err)
	}
	context.AfterFunc(ctx, func() { _ = file.Close() }) // ends a read
	if r.batchID != "" || r.flags.read.IDField != "" {
		return file, r.nextBatch(r.batchID), nil
	}
	digest, err := r.digest(ctx, in)
	if err != nil {
		return nil, "", errors.Join(err, file.Close())
	}
	if r.uses[digest] > 0 {
		r.report.notef("%s has the same content as an earlier file, and is submitted as well.", in.name())
	}
	return file, r.nextBatch(digest), nil
}

func (r *inputReader) isWholeAndTooLarge(in *input) bool {
	return !r.flags.lines && !r.flags.csv && in.size > protocol.MaxPayloadBytes
}

// digest returns the batch id of a file.
func (r *inputReader) digest(ctx context.Context, in *input) (string, error) {
	if in.digest != "" {
		return in.digest, nil
	}
	file, err := os.Open(in.path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	defer context.AfterFunc(ctx, func() { _ = file.Close() })() // ends a read
	hash := sha256.New()
	// The whole file, its first line and its first row are different jobs, and need different ids.
	switch {
	case r.flags.read.NoHeader:
		hash.Write([]byte("csv without header\x00"))
	case r.flags.csv:
		hash.Write([]byte("csv\x00"))
	case r.flags.lines:
		hash.Write([]byte("lines\x00"))
	}
	// So are two fields of a line, and one payload under two types.
	if field, kind := r.flags.read.PayloadField, r.flags.eventType; field != "" || kind != "" {
		fmt.Fprintf(hash, "%q %q\x00", field, kind)
	}
	if _, err := io.Copy(hash, file); err != nil {
		return "", err
	}
	in.digest = hex.EncodeToString(hash.Sum(nil))[:batchIDLength]
	return in.digest, nil
}

// nextBatch numbers the later inputs that have the same batch id, so that their positions differ.
func (r *inputReader) nextBatch(id string) string {
	r.uses[id]++
	if id == "" || r.flags.read.IDField != "" {
		return id
	}
	return numberedBatch(id, r.uses[id])
}

// numberedBatch returns the batch id of the nth input that has an id.
func numberedBatch(id string, n int) string {
	if n == 1 {
		return id
	}
	return fmt.Sprint(id, ".", n)
}

func (r *inputReader) split(in *input, content io.Reader, notef func(string, ...any)) iter.Seq[rows.Row] {
	options, extension := r.flags.read, strings.ToLower(filepath.Ext(in.path))
	isJSONLines := extension == ".jsonl" || extension == ".ndjson"
	switch {
	case r.flags.csv:
		options = r.csvOptions(in)
		options.OnHeader = func(line int, names []string) {
			notef("%s: the header in line %d has the columns %s.", in.name(), line, textenc.Shorten(fmt.Sprintf("%q", names)))
		}
		return r.fitted(rows.CSV(content, options))
	case r.flags.lines:
		if isJSONLines {
			options.ContentType = cmp.Or(options.ContentType, "application/json")
		}
		return r.fitted(rows.Lines(content, options))
	case len(r.inputs) == 1 && (isJSONLines || extension == ".csv" || extension == ".tsv"):
		notef("%s becomes one job. For a job for each row, add --csv or --lines.", in.name())
	}
	return r.fitted(slices.Values([]rows.Row{wholeFile(content, options)}))
}

var errFileTooLarge = fmt.Errorf("%w; use --lines or --csv for one job per row, or store it elsewhere and submit a reference", rows.ErrTooLarge)

// wholeFile returns the content unchanged as one row. Its type depends only on the content and the flags,
// because a repeated job must be the same on every machine.
func wholeFile(content io.Reader, options rows.Options) rows.Row {
	payload, err := io.ReadAll(io.LimitReader(content, protocol.MaxPayloadBytes+1))
	switch {
	case err != nil:
		return rows.Row{Err: err, RestUnread: true}
	case len(payload) == 0:
		return rows.Row{Err: errors.New("it is empty")}
	case len(payload) > protocol.MaxPayloadBytes:
		return rows.Row{Err: errFileTooLarge}
	case options.IsJSON(bytes.TrimSpace(payload)):
		return rows.Row{Position: 1, Payload: payload, ContentType: "application/json"}
	}
	return rows.Row{Position: 1, Payload: payload, ContentType: http.DetectContentType(payload)}
}
