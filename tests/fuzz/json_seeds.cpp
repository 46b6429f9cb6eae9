// Writes the seed corpus of json_fuzz to the directory given as the argument.
#include "tests/fuzz/seed_file.hpp"

#include <string>
#include <string_view>

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const understudy::fuzz::seed_directory seeds{argv[1]};
  std::size_t number = 0;
  for (const std::string_view seed : {
           R"({"text":"\u003cb\u003E\ud83d\ude00\n\u0000é","data":[0,255]})",
           R"({"signed":"-9223372036854775808","unsigned":9007199254740991,"small":1e3})",
           R"({"number":-0,"single":"NaN","flag":false,"greeting":"","color":"dark blue"})",
           R"({"pay":{"card":"x"},"place":{"x":-128},"inner":{"other_name":"7"},"list":[1]})",
           R"({"pay":{"split":{"pay":{"nothing":null}}},"color":9,"single":3.4e38})",
           R"({"children":[{},{"pay":{"split":null}}],"grid":[[],["a",[200]]]})",
           R"( {"base64":"AP8=", "hex":"00ff", "blobs":["a"], "number":"-Infinity"} )",
           R"({"pay":{"cash":5,"card":"x"},"small":1,"small":2})",
       })
    seeds.write("json-" + std::to_string(number++), std::as_bytes(std::span{seed}));
  return seeds.complete() ? 0 : 1;
}
