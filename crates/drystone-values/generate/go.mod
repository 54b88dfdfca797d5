module drystone/generate

go 1.26
