"""Usage: convert.py OUTPUT.gguf

Downloads a multilingual embedding model from Hugging Face, and converts it for llama.cpp.
It needs the packages gguf, huggingface_hub and safetensors, but not torch.
"""

import base64
import json
import os
import sys
from pathlib import Path

import gguf
import numpy
from huggingface_hub import hf_hub_download
from safetensors.numpy import load_file

MODEL = "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2"


def read_json(name):
    return json.loads(Path(hf_hub_download(MODEL, name)).read_text())


def add_shape(writer, config):
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_layer_norm_eps(config["layer_norm_eps"])
    writer.add_causal_attention(False)
    writer.add_pooling_type(gguf.PoolingType.MEAN)


def add_tokenizer(writer, config, tokenizer):
    """Adds the unigram tokenizer, which llama.cpp calls `t5`."""
    pieces = tokenizer["model"]["vocab"]
    ids = {token["content"]: token["id"] for token in tokenizer["added_tokens"]}
    kinds = [gguf.TokenType.NORMAL] * len(pieces)
    for number in ids.values():
        kinds[number] = gguf.TokenType.CONTROL
    kinds[ids["<unk>"]] = gguf.TokenType.UNKNOWN

    # The model has more rows than the tokenizer has pieces.
    for number in range(len(pieces), config["vocab_size"]):
        pieces.append([f"<unused{number}>", 0.0])
        kinds.append(gguf.TokenType.UNUSED)

    writer.add_tokenizer_model("t5")
    writer.add_token_list([text for text, _ in pieces])
    writer.add_token_scores([score for _, score in pieces])
    writer.add_token_types([int(kind) for kind in kinds])
    writer.add_token_type_count(config["type_vocab_size"])
    writer.add_precompiled_charsmap(
        base64.b64decode(tokenizer["normalizer"]["precompiled_charsmap"])
    )
    writer.add_add_space_prefix(True)
    writer.add_remove_extra_whitespaces(True)
    writer.add_bos_token_id(ids["<s>"])
    writer.add_eos_token_id(ids["</s>"])
    writer.add_unk_token_id(ids["<unk>"])
    writer.add_pad_token_id(ids["<pad>"])
    writer.add_add_bos_token(True)
    writer.add_add_eos_token(True)


def add_tensors(writer, config):
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.BERT, config["num_hidden_layers"])
    for name, tensor in load_file(hf_hub_download(MODEL, "model.safetensors")).items():
        if name.startswith("pooler.") or name.endswith("position_ids"):
            continue
        if "word_embeddings" in name:
            tensor = tensor.astype(numpy.float16)
        writer.add_tensor(names.get_name(name, try_suffixes=(".weight", ".bias")), tensor)


def main(output):
    config = read_json("config.json")
    writer = gguf.GGUFWriter(f"{output}.partial", "bert")
    add_shape(writer, config)
    add_tokenizer(writer, config, read_json("tokenizer.json"))
    add_tensors(writer, config)

    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    os.replace(f"{output}.partial", output)


if __name__ == "__main__":
    main(sys.argv[1])
