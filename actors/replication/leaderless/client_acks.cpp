#include "actors/replication/leaderless/client_acks.hpp"

#include "messages/text.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "messages/request.capnp.h"

namespace understudy::leaderless {

namespace {

/// Bounds the frames that one sync causes. Further clients learn the outcome by retrying.
constexpr std::size_t subscribers_max = 4096;

}  // namespace

void client_acks::subscribe(const understudy::address& client, time_point deadline,
                            const multi_writer::replication_progress& progress) {
  const bool is_new = !subscribers_.contains(client);
  if (is_new && subscribers_.size() >= subscribers_max) return;
  subscribers_[client] = std::max(subscribers_[client], deadline);

  // Entries that are already stable, and thus on all replicas, are left out.
  if (is_new) send(client, progress.durable.difference(progress.stable));
}

void client_acks::on_progress(std::uint64_t incarnation,
                              const multi_writer::replication_progress& progress) {
  incarnation_ = incarnation;

  // The client discards the acknowledgements of an earlier assignment, so repeat them.
  if (assignment_version_ != progress.assignment_version) {
    assignment_version_ = progress.assignment_version;
    acknowledged_ = progress.stable;
  }

  // Tell the clients that still wait what has become durable since the last call.
  std::erase_if(subscribers_, [this](const auto& each) { return each.second <= self_.now(); });
  for (const auto& [client, deadline] : subscribers_)
    send(client, progress.durable.difference(acknowledged_));
  acknowledged_ = progress.durable;
}

void client_acks::send(const understudy::address& client,
                       const crdt::version_vector& entries) const {
  if (entries.empty()) return;
  std::string bytes;
  entries.encode(bytes);
  const auto fill = [&](message::WriteAck::Builder ack) {
    ack.setIncarnation(incarnation_);
    ack.setDurableVector(data_of(bytes));
  };
  constexpr std::size_t fixed_words = 8;  // An estimate for all but the vector.
  const auto size_words = fixed_words + bytes.size() / sizeof(capnp::word);
  (void)self_.send_frame<message::WriteAck>(client, {assignment_version_}, fill, size_words);
}

}  // namespace understudy::leaderless
