#pragma once
/// Authenticates the datagrams between nodes. Datagrams hold no secrets and are not encrypted.
///
/// A signed datagram ends with the sender's id (8 bytes), a counter (8 bytes), and an HMAC-SHA-256
/// of all preceding bytes, cut to 16 bytes. Each direction has its own key, which both nodes export
/// from a TLS connection. Every handshake gives new keys, so a recorded datagram is useless after a
/// restart, and no clock is involved. A sliding window of 64 counters rejects replays and tolerates
/// reordering (RFC 4303, section 3.4.3).
///
/// The keyring keeps the two newest sessions of each peer, because two nodes may connect to each
/// other at the same time. Keys outlive their TLS connection. Thread-safe.

#include "messages/ids.hpp"
#include "runtime/core/transport/tls_channel.hpp"

#include <deque>
#include <map>
#include <mutex>
#include <span>
#include <vector>

namespace understudy {

struct datagram_keys {
  exported_key send;
  exported_key receive;
};

/// Derives the keys of the node `self` from an open channel to the node `other`.
datagram_keys export_datagram_keys(const tls_channel& channel, const std::string& self,
                                   const std::string& other);

class datagram_keyring {
 public:
  /// The number of bytes that sign() appends.
  static constexpr std::size_t trailer_bytes = 32;

  enum class authenticity { authentic, replayed, unauthenticated };
  struct verified_datagram {
    datagram_keyring::authenticity authenticity = authenticity::unauthenticated;
    node_id sender = {};                      ///< Set only for an authentic datagram.
    std::span<const std::byte> content = {};  ///< The datagram without the trailer.
  };

  explicit datagram_keyring(node_id self) : self_(self) {}

  /// Adds a session with `other`. Later datagrams to `other` use this session.
  void add_session(node_id other, const datagram_keys& keys);
  void remove_sessions(node_id other);
  bool has_session(node_id other) const;

  /// Appends the trailer to `datagram`. Without a session, appends a trailer that no node accepts,
  /// so that the receiver still learns that a node is running at the sender's address.
  void sign(node_id to, std::vector<char>& datagram);
  /// Checks the trailer of a received datagram, and records the counter of an authentic datagram.
  verified_datagram verify(std::span<const std::byte> datagram);

 private:
  struct session {
    datagram_keys keys;
    std::uint64_t sent = 0;
    std::uint64_t highest_received = 0;
    /// Bit i is set if the counter `highest_received - i` has arrived.
    std::uint64_t received_bits = 0;

    bool record_counter(std::uint64_t counter);
  };

  const node_id self_;
  mutable std::mutex mutex_;
  std::map<node_id, std::deque<session>> sessions_;  ///< The newest session comes first.
};

}  // namespace understudy
