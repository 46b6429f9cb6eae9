// Writes the seed corpus of users_fuzz to the directory given as the argument: Authorization
// headers and users files.
#include "tests/fuzz/seed_file.hpp"

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const understudy::fuzz::seed_directory seeds{argv[1]};
  const std::string digits(64, 'a');
  std::size_t number = 0;
  for (const std::string& seed : {
           "Bearer " + digits,
           "Basic YW5uOmFh" + digits + "YQ==",
           "[user.ann]\nrole = \"write\"\nprefixes = [\"a\\\"\", 'b\\']\n"
           "secret_hashes = [\"sha256:" +
               digits + "\"]\n[user.bob]\nrole = \"operate\"\n",
       })
    seeds.write("input-" + std::to_string(number++), std::as_bytes(std::span{seed}));
  return seeds.complete() ? 0 : 1;
}
