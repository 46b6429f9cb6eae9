// Fuzz target for the bytes that reach a node before any authentication: TLS handshakes, signed
// datagrams and certificate files. The first byte selects the decoder. No input may authenticate.
#include "runtime/live/net/datagrams/datagram_keyring.hpp"
#include "tests/support/test_authority.hpp"

#include <cstdint>
#include <cstdlib>

namespace {

using namespace understudy;

const tls_files& node_files() {
  static const auto files =
      test::value_or_throw(read_tls_files(test::test_authority{}.issue_node("a")));
  return files;
}

void fuzz_channel(std::string_view input, bool as_server) {
  static const auto credentials = test::value_or_throw(tls_credentials::for_client(node_files()));
  std::string outgoing, plaintext;
  std::optional<tls_channel> channel;
  if (as_server)
    channel.emplace(credentials, client_certificate::required);
  else
    channel.emplace(credentials, "a.node.test", outgoing);
  channel->receive(input.substr(0, input.size() / 2), plaintext, outgoing);
  const auto state = channel->receive(input.substr(input.size() / 2), plaintext, outgoing);
  if (!plaintext.empty() || !channel->peer_names().empty()) std::abort();
  if (state != (channel->error().empty() ? tls_state::handshaking : tls_state::failed))
    std::abort();
}

void fuzz_datagram(std::string_view input) {
  datagram_keyring keyring{node_id{1}};
  keyring.add_session(node_id{2}, {{1}, {2}});
  if (keyring.verify(std::as_bytes(std::span{input})).authenticity !=
      datagram_keyring::authenticity::unauthenticated)
    std::abort();
}

void fuzz_certificate(std::string_view input) {
  const pem_file file{"tls.crt", std::string{input}};
  const auto parsed = parse_certificates(file);
  if (!parsed) return (void)parse_private_key(file);
  for (const auto& each : *parsed) {
    (void)alternative_names(each.get());
    (void)utc_text(validity_of(each.get()).not_after);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 1) return 0;
  const std::string_view input{reinterpret_cast<const char*>(data) + 1, size - 1};
  if (data[0] % 4 < 2) fuzz_channel(input, data[0] % 4 == 0);
  if (data[0] % 4 == 2) fuzz_datagram(input);
  if (data[0] % 4 == 3) fuzz_certificate(input);
  return 0;
}
