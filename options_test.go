package workpulling

import (
	"reflect"
	"slices"
	"testing"
	"time"
)

// hostOptions are the options, with all below them, that the delivery core does not read.
var hostOptions = []string{
	"Flow", "Queue", "OpenTimeout", "Listen", "SharedSecret", "TLS", "Authenticator", "MaxPending", "CreditWait", "ManualAcknowledge",
	"StopGrace", "Results", "AllowWaitInJob", "Logger", "TracerProvider",
}

func TestEveryProducerOptionReachesTheCore(t *testing.T) {
	var options ProducerOptions
	defaults := options.config()
	var check func(name string, value reflect.Value)
	check = func(name string, value reflect.Value) {
		defer value.SetZero()
		switch value.Kind() {
		case reflect.Struct:
			for field, inner := range value.Fields() {
				check(name+"."+field.Name, inner)
			}
			return
		case reflect.Bool:
			value.SetBool(true)
		case reflect.Float64:
			value.SetFloat(0.5)
		case reflect.String:
			value.SetString(string(DispatchBatched))
		default:
			value.SetInt(int64(3 * time.Millisecond))
		}
		if options.config() == defaults {
			t.Errorf("ProducerOptions.%s does not reach the core; copy it in config, or list it in hostOptions", name)
		}
	}
	for field, value := range reflect.ValueOf(&options).Elem().Fields() {
		if !slices.Contains(hostOptions, field.Name) {
			check(field.Name, value)
		}
	}
}
