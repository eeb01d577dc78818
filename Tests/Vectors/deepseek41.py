"""Prints deepseek41.json: llama.cpp's results for the model of reference_deepseek41.py.

Needs the environment of Scripts/reference/reference-models.sh, and llama-cpp-python 0.3.38.
"""

# mypy: disable-error-code="import-not-found"

import json
import sys
import tempfile
from pathlib import Path
from typing import Any

import gguf
import llama_cpp
import numpy
import reference_deepseek41

# The first few logits of each position show a fault as well as all of them.
LOGIT_COUNT = 12


def widen(source: Path, target: Path) -> None:
    """Copies a GGUF file with F32 tensors, so that llama.cpp rounds no activations."""
    reader, writer = gguf.GGUFReader(source), gguf.GGUFWriter(target, "deepseek41")
    for name, field in reader.fields.items():
        if not name.startswith(("GGUF.", "general.architecture")):
            writer.add_key_value(name, field.contents(), field.types[0], field.types[-1])
    writer.add_vocab_size(reference_deepseek41.TEXT["vocab_size"])
    for tensor in reader.tensors:
        writer.add_tensor(tensor.name, gguf.dequantize(tensor.data, tensor.tensor_type))
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def logits(model: Any, ids: list[int]) -> Any:
    parameters = llama_cpp.llama_context_default_params()
    parameters.type_k = parameters.type_v = llama_cpp.GGML_TYPE_F32
    parameters.flash_attn_type = llama_cpp.LLAMA_FLASH_ATTN_TYPE_DISABLED
    parameters.n_threads = parameters.n_threads_batch = 1
    context = llama_cpp.llama_init_from_model(model, parameters)
    batch = llama_cpp.llama_batch_init(len(ids), 0, 1)
    batch.n_tokens = len(ids)
    for place, token in enumerate(ids):
        batch.token[place], batch.pos[place], batch.logits[place] = token, place, True
        batch.n_seq_id[place], batch.seq_id[place][0] = 1, 0
    if llama_cpp.llama_decode(context, batch):
        sys.exit("llama.cpp cannot run the model")
    shape = (len(ids), reference_deepseek41.TEXT["vocab_size"])
    rows = numpy.ctypeslib.as_array(llama_cpp.llama_get_logits(context), shape).astype(float)
    llama_cpp.llama_batch_free(batch)
    llama_cpp.llama_free(context)
    return rows


def case(model: Any, length: int) -> dict[str, Any]:
    ids = numpy.random.RandomState(length).randint(0, 256, length).tolist()
    if length == 20:
        ids[3::3] = range(256, 262)
    found = {"ids": ids, "logits": logits(model, ids)[:, :LOGIT_COUNT].round(5).tolist()}
    greedy: list[int] = []
    while length == 6 and len(greedy) < 20:
        last = logits(model, ids + greedy)[-1]
        second, best = numpy.argsort(last)[-2:]
        if last[best] - last[second] < 0.02:
            break
        greedy.append(int(best))
    return found | ({"greedy": greedy, "safe_steps": len(greedy)} if greedy else {})


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name) / "deepseek41"
        reference_deepseek41.write_model(directory)
        widen(directory / "model.gguf", directory / "wide.gguf")
        parameters = llama_cpp.llama_model_default_params()
        model = llama_cpp.llama_model_load_from_file(bytes(directory / "wide.gguf"), parameters)
        print(json.dumps({"cases": [case(model, length) for length in (6, 20, 48)]}))


main()
