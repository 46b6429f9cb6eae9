// Writes the seed corpus of http_fuzz to the directory given as the argument.
#include "tests/fuzz/seed_file.hpp"

#include <string>
#include <string_view>

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const understudy::fuzz::seed_directory seeds{argv[1]};
  std::size_t number = 0;
  for (const std::string_view seed : {
           "\1GET /a%20b?c=d HTTP/1.1\r\nHost: a\r\n\r\nHEAD / HTTP/1.0\n\n",
           "\3POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\nContent-Encoding: "
           "identity\r\n\r\n{}",
           "\7POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: "
           "chunked\r\n\r\n2;x\r\n{}\r\n0\r\nA: b\r\n\r\n",
           "\2POST / HTTP/1.1\nHost: localhost\nTransfer-Encoding: "
           "chunked\n\n1;a=\"b\"\r\nx\r\n1\r\ny\r\n0\r\n\r\n",
           "\5\r\nDELETE http://a/b/?c HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nTE: "
           "a\r\nte: b\r\n\r\n",
       })
    seeds.write("http-" + std::to_string(number++), std::as_bytes(std::span{seed}));
  return seeds.complete() ? 0 : 1;
}
