package docgen

import "testing"

func TestRounded(t *testing.T) {
	for figure, want := range map[float64]string{
		0: "0", 0.0416: "0.042", 0.8: "0.80", 0.834: "0.83", 0.999: "1.0", 2.84: "2.8", 9.96: "10", 21.53: "22", 999: "1,000", 133774: "130,000",
	} {
		if got := Rounded(figure); got != want {
			t.Errorf("Rounded(%v) = %q, want %q", figure, got, want)
		}
	}
}
