//go:build sources

package sources

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
)

const (
	motoPackage = "moto=5.1.22"
	// dummyKey is both the id and the secret of the only access key.
	dummyKey  = "testing"
	sqsRegion = "eu-west-1"
)

// sqsBroker is moto, an emulator of SQS, behind a proxy. The proxy adds TLS and a check of the key's
// id. It also passes on one request at a time, because moto's queues have no lock, and so has to do
// the long polling itself.
type sqsBroker struct {
	moto   string
	proxy  *httptest.Server
	client *sqs.Client
	turn   sync.Mutex
	// faults has a fault for the URLs of some queues.
	faults sync.Map
}

// fault returns true if it has answered a request. forward gives moto's answer.
type fault func(w http.ResponseWriter, action string, request sqsRequest, forward func(http.ResponseWriter)) bool

type sqsRequest map[string]json.RawMessage

func startSQS(t *testing.T) *sqsBroker {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	install := exec.Command("../../hack/conda-tool.sh", motoPackage)
	install.Stderr = os.Stderr
	programs, err := install.Output()
	must(t, err)
	address := testkit.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	moto := startProcess(t, nil, filepath.Join(strings.TrimSpace(string(programs)), "python"), "-I", "testdata/moto_server.py", port)

	b := &sqsBroker{moto: "http://" + address}
	b.proxy = httptest.NewUnstartedServer(b)
	b.proxy.Config.ErrorLog = log.New(io.Discard, "", 0)
	b.proxy.StartTLS()
	t.Cleanup(b.proxy.Close)
	b.client = sqs.New(sqs.Options{
		Region: sqsRegion, BaseEndpoint: &b.proxy.URL, HTTPClient: b.proxy.Client(),
		Credentials: credentials.NewStaticCredentialsProvider(dummyKey, dummyKey, ""),
	})
	must(t, moto.AwaitReady(t.Context(), patience, func() error {
		_, err := b.client.ListQueues(t.Context(), &sqs.ListQueuesInput{})
		return err
	}))
	return b
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"__type":"com.amazon.coral.service#%s","message":"refused by the test"}`, code)
}

func (b *sqsBroker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	action := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")
	if !strings.Contains(r.Header.Get("Authorization"), "Credential="+dummyKey+"/") {
		refuse(w, http.StatusForbidden, "UnrecognizedClientException")
		return
	}
	var request sqsRequest
	if body, err := io.ReadAll(r.Body); err != nil || json.Unmarshal(body, &request) != nil {
		return // the client is gone
	}
	forward := func(w http.ResponseWriter) { b.forward(w, r, action, request) }
	if f, ok := b.faults.Load(strings.Trim(string(request["QueueUrl"]), `"`)); !ok || !f.(fault)(w, action, request, forward) {
		forward(w)
	}
}

func (b *sqsBroker) forward(w http.ResponseWriter, r *http.Request, action string, request sqsRequest) {
	seconds, _ := strconv.Atoi(string(request["WaitTimeSeconds"]))
	delete(request, "WaitTimeSeconds")
	body, _ := json.Marshal(request)
	for deadline := time.Now().Add(time.Duration(seconds) * time.Second); r.Context().Err() == nil; <-time.After(100 * time.Millisecond) {
		response, reply, err := b.ask(r, body)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		if action != "ReceiveMessage" || response.StatusCode != http.StatusOK || bytes.Contains(reply, []byte("ReceiptHandle")) || time.Now().After(deadline) {
			maps.Copy(w.Header(), response.Header)
			w.WriteHeader(response.StatusCode)
			_, _ = w.Write(reply)
			return
		}
	}
}

func (b *sqsBroker) ask(r *http.Request, body []byte) (http.Response, []byte, error) {
	b.turn.Lock()
	defer b.turn.Unlock()
	request, err := http.NewRequest(http.MethodPost, b.moto, bytes.NewReader(body))
	if err := cmp.Or(err, r.Context().Err()); err != nil {
		return http.Response{}, nil, err
	}
	request.Header, request.Close = r.Header, true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return http.Response{}, nil, err
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	return *response, reply, err
}

func (*sqsBroker) Crash(*testing.T) bool { return false }

func (b *sqsBroker) NewQueue(t *testing.T, ordered bool) brokerQueue {
	ctx, create := context.Background(), &sqs.CreateQueueInput{QueueName: aws.String(rand.Text())}
	if ordered {
		*create.QueueName += ".fifo"
		create.Attributes = map[string]string{"FifoQueue": "true"}
	}
	url := b.proxy.URL + "/123456789012/" + *create.QueueName
	q := brokerQueue{
		Document:    runtimeconfig.Source{SQS: &runtimeconfig.SQSSource{QueueURL: url, Region: sqsRegion, Endpoint: b.proxy.URL}},
		Secret:      map[string]string{"AWS_ACCESS_KEY_ID": dummyKey, "AWS_SECRET_ACCESS_KEY": dummyKey},
		WrongSecret: map[string]string{"AWS_ACCESS_KEY_ID": "revoked", "AWS_SECRET_ACCESS_KEY": "revoked-secret"},
		TLS:         map[string]string{"ca.crt": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: b.proxy.Certificate().Raw}))},
		Create: func() error {
			_, err := b.client.CreateQueue(ctx, create)
			return err
		},
		Delete: func() error {
			_, err := b.client.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: &url})
			return err
		},
		Count: func() (count int) {
			reply, err := b.client.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: &url, AttributeNames: []types.QueueAttributeName{
				types.QueueAttributeNameApproximateNumberOfMessages, types.QueueAttributeNameApproximateNumberOfMessagesNotVisible,
			}})
			if err != nil {
				return -1
			}
			for _, value := range reply.Attributes {
				n, _ := strconv.Atoi(value)
				count += n
			}
			return count
		},
		Publish: func(messages []outgoing) error {
			size := 10
			if slices.ContainsFunc(messages, func(m outgoing) bool { return len(m.Body) > 20<<10 }) {
				size = 1 // the limit for one message is also that for a batch
			}
			for batch := range slices.Chunk(messages, size) {
				request := &sqs.SendMessageBatchInput{QueueUrl: &url}
				for i, m := range batch {
					request.Entries = append(request.Entries, sqsEntry(i, m, ordered))
				}
				reply, err := b.client.SendMessageBatch(ctx, request)
				if err != nil {
					return err
				}
				if len(reply.Failed) > 0 {
					return errors.New(aws.ToString(reply.Failed[0].Message))
				}
			}
			return nil
		},
	}
	must(t, q.Create())
	return q
}

func sqsEntry(i int, m outgoing, fifo bool) types.SendMessageBatchRequestEntry {
	entry := types.SendMessageBatchRequestEntry{
		Id: aws.String(strconv.Itoa(i)), MessageBody: aws.String(string(m.Body)), MessageAttributes: map[string]types.MessageAttributeValue{},
	}
	attributes := map[string]string{"content-type": m.ContentType}
	maps.Copy(attributes, m.Attributes)
	if fifo {
		entry.MessageGroupId, entry.MessageDeduplicationId = aws.String(cmp.Or(m.Key, rand.Text())), aws.String(rand.Text())
	} else {
		attributes["workpulling-key"] = m.Key
	}
	for name, value := range attributes {
		switch {
		case value == "":
		case strconv.CanBackquote(value):
			entry.MessageAttributes[name] = types.MessageAttributeValue{DataType: aws.String("String"), StringValue: &value}
		default:
			entry.MessageAttributes[name] = types.MessageAttributeValue{DataType: aws.String("Binary"), BinaryValue: []byte(value)}
		}
	}
	return entry
}
