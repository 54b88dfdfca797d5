module drystone/generate

go 1.27.0
