#include "runtime/live/net/datagrams/datagram_keyring.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/core/ensure.hpp"

#include <openssl/crypto.h>
#include <openssl/hmac.h>

namespace understudy {

namespace {

constexpr std::size_t datagram_mac_bytes = 16;
constexpr std::size_t datagram_sessions_max = 2;

std::array<unsigned char, EVP_MAX_MD_SIZE> mac_of(const exported_key& key, const char* bytes,
                                                  std::size_t size) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> mac{};
  const auto* written =
      HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
           reinterpret_cast<const unsigned char*>(bytes), size, mac.data(), nullptr);
  ensure(written != nullptr, "OpenSSL provides HMAC-SHA-256");
  return mac;
}

}  // namespace

datagram_keys export_datagram_keys(const tls_channel& channel, const std::string& self,
                                   const std::string& other) {
  return {channel.export_key("datagrams from " + self),
          channel.export_key("datagrams from " + other)};
}

void datagram_keyring::add_session(node_id other, const datagram_keys& keys) {
  std::lock_guard lock{mutex_};
  auto& known = sessions_[other];
  known.push_front({keys});
  if (known.size() > datagram_sessions_max) known.pop_back();
}

void datagram_keyring::remove_sessions(node_id other) {
  std::lock_guard lock{mutex_};
  sessions_.erase(other);
}

bool datagram_keyring::has_session(node_id other) const {
  std::lock_guard lock{mutex_};
  return sessions_.contains(other);
}

void datagram_keyring::sign(node_id to, std::vector<char>& datagram) {
  std::lock_guard lock{mutex_};
  const auto known = sessions_.find(to);
  if (known == sessions_.end()) return datagram.resize(datagram.size() + trailer_bytes);
  auto& newest = known->second.front();
  std::string origin;
  put_u64(origin, self_.value);
  put_u64(origin, ++newest.sent);
  datagram.insert(datagram.end(), origin.begin(), origin.end());
  const auto mac = mac_of(newest.keys.send, datagram.data(), datagram.size());
  datagram.insert(datagram.end(), mac.begin(), mac.begin() + datagram_mac_bytes);
}

datagram_keyring::verified_datagram datagram_keyring::verify(std::span<const std::byte> datagram) {
  if (datagram.size() < trailer_bytes) return {};
  const auto content = datagram.first(datagram.size() - trailer_bytes);
  const auto* bytes = reinterpret_cast<const char*>(datagram.data());
  const auto signed_size = datagram.size() - datagram_mac_bytes;
  const node_id sender{get_u64(bytes + content.size())};
  std::lock_guard lock{mutex_};
  const auto known = sessions_.find(sender);
  if (known == sessions_.end()) return {};
  for (auto& each : known->second) {
    const auto mac = mac_of(each.keys.receive, bytes, signed_size);
    if (CRYPTO_memcmp(mac.data(), bytes + signed_size, datagram_mac_bytes) != 0) continue;
    if (!each.record_counter(get_u64(bytes + content.size() + 8))) return {verdict::replayed};
    return {verdict::authentic, sender, content};
  }
  return {};
}

/// Returns false if the counter has arrived before or lies below the window.
bool datagram_keyring::session::record_counter(std::uint64_t counter) {
  if (counter > highest_received) {
    const auto advance = counter - std::exchange(highest_received, counter);
    received_bits = advance < 64 ? received_bits << advance : 0;
  }
  const auto age = highest_received - counter;
  if (age >= 64 || ((received_bits >> age) & 1) != 0) return false;
  received_bits |= std::uint64_t{1} << age;
  return true;
}

}  // namespace understudy
