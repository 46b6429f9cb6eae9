#include "runtime/live/net/datagrams/datagram_keyring.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/core/ensure.hpp"

#include <openssl/crypto.h>
#include <openssl/hmac.h>

namespace understudy {

namespace {

/// The trailer keeps this many bytes of the HMAC.
constexpr std::size_t datagram_mac_bytes = 16;
constexpr std::size_t datagram_sessions_max = 2;
/// The number of counters in the replay window, one for each bit of `received_bits`.
constexpr std::uint64_t replay_window_counters = 64;

/// Returns the HMAC-SHA-256 of `bytes`, at the start of the array.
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
  if (known == sessions_.end()) {
    datagram.resize(datagram.size() + trailer_bytes);  // No node accepts a trailer of zeros.
    return;
  }

  // Append the sender and the counter first, so that the HMAC covers them.
  auto& newest = known->second.front();
  ++newest.sent;
  std::string origin;
  put_u64(origin, self_.value);
  put_u64(origin, newest.sent);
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
  const auto counter = get_u64(bytes + content.size() + sizeof sender.value);

  // The trailer does not say which session the sender has used, so try each.
  std::lock_guard lock{mutex_};
  const auto known = sessions_.find(sender);
  if (known == sessions_.end()) return {};
  for (auto& each : known->second) {
    const auto mac = mac_of(each.keys.receive, bytes, signed_size);
    // Compare in constant time. Only an authentic datagram may move the replay window.
    if (CRYPTO_memcmp(mac.data(), bytes + signed_size, datagram_mac_bytes) != 0) continue;
    if (!each.record_counter(counter)) return {authenticity::replayed};
    return {authenticity::authentic, sender, content};
  }
  return {};
}

/// Returns false if the counter has arrived before or lies below the window.
bool datagram_keyring::session::record_counter(std::uint64_t counter) {
  // A new highest counter slides the window forward.
  if (counter > highest_received) {
    const auto advance = counter - highest_received;
    received_bits = advance < replay_window_counters ? received_bits << advance : 0;
    highest_received = counter;
  }

  const auto age = highest_received - counter;
  if (age >= replay_window_counters) return false;
  const bool has_arrived = ((received_bits >> age) & 1) != 0;
  if (has_arrived) return false;
  received_bits |= std::uint64_t{1} << age;
  return true;
}

}  // namespace understudy
