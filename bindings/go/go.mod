module ottla.example

go 1.27
