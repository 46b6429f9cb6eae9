// Writes the seed corpus of tls_fuzz to the directory given as the argument: the first messages of
// a handshake, a datagram that is signed with a wrong key, and a certificate.
#include "runtime/live/net/datagrams/datagram_keyring.hpp"
#include "tests/fuzz/seed_file.hpp"
#include "tests/support/test_authority.hpp"

int main(int argc, char** argv) {
  using namespace understudy;
  if (argc != 2) return 2;
  const fuzz::seed_directory seeds{argv[1]};
  const auto write = [&seeds](const char* name, char decoder, const std::string& bytes) {
    const auto input = decoder + bytes;
    seeds.write(name, std::as_bytes(std::span{input}));
  };
  const test::test_authority authority;
  const auto directory = authority.issue_node("a");
  std::string to_server, to_client, plaintext;
  const tls_channel client{test::credentials_in(directory), "a.node.test", to_server};
  tls_channel{test::credentials_in(directory), client_certificate::required}.receive(
      to_server, plaintext, to_client);
  write("client-hello", 0, to_server);
  write("cleartext", 0, "PING\r\n");
  write("server-hello", 1, to_client.substr(0, 256));
  datagram_keyring keyring{node_id{2}};
  keyring.add_session(node_id{1}, {{3}, {4}});
  std::vector<char> datagram(24, 'x');
  keyring.sign(node_id{1}, datagram);
  write("datagram", 2, {datagram.begin(), datagram.end()});
  write("certificate", 3, test::value_or_throw(read_pem_file(directory + "/tls.crt")).text);
  return seeds.complete() ? 0 : 1;
}
