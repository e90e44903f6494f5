// Package features times the features of the recipes, and the lists, through Python, TypeScript, Go and the CLI.
// `make bench-features` runs it, and docs/reference/performance.md has the method.
//
// Each SDK has one program, which is the worker of a project of `init --tasks`, or with an argument its client.
// A client reads its inputs from a file, and answers each line of standard input with one line:
//
//	fan-out N       the total length of the results that the final step has read
//	map N           the number of results that match their input
//	unique N        the number of jobs that N calls have made, with ten calls for each name
//	transactions N  like map, with a transaction for each job
//	batch TASK N    the id of the batch, without waiting for its jobs
//	progress BATCH  the batch's total
//	count TASK      the unfinished jobs and dead letters
//	list TASK STATE the number of listed jobs; "-" is no filter
//	contains TEXT   the number of jobs with that text in their input
//	dead-letters    their number
//	look-up ID      the job's failed attempts
//	input ID        the size of the job's input
//	retry TASK      the number of retrying jobs that it has retried
//
// The answer is empty if the interface lacks the feature.
package features
