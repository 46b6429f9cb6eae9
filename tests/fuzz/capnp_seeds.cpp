// Writes the seed corpus of capnp_fuzz to the directory given as the argument.
#include "runtime/core/json/json.hpp"
#include "tests/fuzz/seed_file.hpp"

#include "tests/runtime/core/json/json_test.capnp.h"

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const understudy::fuzz::seed_directory seeds{argv[1]};
  std::size_t number = 0;
  for (const std::string_view json : {
           R"({"text":[200],"data":[0,255],"list":[1,2],"number":"NaN","color":"dark blue"})",
           R"({"pay":{"card":"x"},"place":{"x":-128},"inner":{"other_name":"7"},"greeting":""})",
           R"({"children":[{"pay":{"split":{}}}],"grid":[[],["a"]],"blobs":["a"]})",
       })
    for (const unsigned segment_words : {1024u, 1u}) {  // Small segments need far pointers.
      capnp::MallocMessageBuilder memory{segment_words, capnp::AllocationStrategy::FIXED_SIZE};
      if (!understudy::from_json_body(json, memory.initRoot<json_test::Everything>())) return 1;
      const auto words = capnp::messageToFlatArray(memory);
      seeds.write("capnp-" + std::to_string(number++),
                  std::as_bytes(std::span{words.begin(), words.size()}));
    }
  return seeds.complete() ? 0 : 1;
}
