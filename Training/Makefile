# make -C Training: text, tokenizer, weights, model file, reference figures, held-out questions.
PYTHON ?= python3
MINUTES ?= 70
THREADS ?= 1
MODEL = ../Sources/C/CModel/model/boredling.gguf

all: train export check

train:
	$(PYTHON) train.py --minutes $(MINUTES) --threads $(THREADS)

export:
	$(PYTHON) export_gguf.py output/checkpoint.pt $(MODEL)
	$(PYTHON) reference.py $(MODEL) reference.json

check:
	$(PYTHON) evaluate.py $(MODEL)

.PHONY: all train export check
