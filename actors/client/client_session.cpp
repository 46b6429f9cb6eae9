#include "actors/client/client_session.hpp"

#include <algorithm>

namespace understudy {

void client_session::open() {
  if (is_open()) return;

  // A repeated request keeps its nonce, so that a reply to any of the copies counts. The lowest bit
  // is set because 0 means no request.
  if (nonce_ == 0) nonce_ = channel_.node().ports.random->next() | 1;
  if (sessionless_id_.is_none()) sessionless_id_ = {nonce_};
  channel_.send_control<message::OpenSession>(
      channel_.node().id, [this](auto request) { request.setNonce(nonce_); }, /*words_hint=*/4);
}

bool client_session::on_opened(message::SessionOpened::Reader reply) {
  if (is_open() || reply.getNonce() != nonce_) return false;
  id_ = {reply.getSession()};
  newest_timestamp_ = std::max(newest_timestamp_, reply.getHlcTimestamp());
  nonce_ = 0;
  return true;
}

void client_session::on_expired(session_id expired) {
  if (id_ == expired) id_ = {};
}

std::uint64_t client_session::timestamp_now() const {
  // The upper 48 bits of a timestamp are milliseconds since 1970.
  constexpr unsigned counter_bits = 16;
  const auto now = static_cast<std::uint64_t>(channel_.node().cluster_time_ms()) << counter_bits;
  return std::max(newest_timestamp_, now);
}

}  // namespace understudy
