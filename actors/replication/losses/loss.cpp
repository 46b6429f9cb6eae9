#include "actors/replication/losses/loss.hpp"

#include <understudy/record.hpp>

#include "messages/frame.hpp"
#include "messages/text.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/exception.h>

namespace understudy {

namespace {

loss read_loss(message::Loss::Reader from) {
  loss record;
  record.key = {{from.getEpoch()}, {from.getIndex()}, from.getPosition()};
  record.kind = from.getKind();
  record.service = from.getService().cStr();
  record.partition = {from.getPartition(), from.getPartitions()};
  record.origin_node = from.getOrigin().cStr();
  record.node = from.getNode().cStr();
  record.reason = from.getReason().cStr();
  record.executed_at_ms = from.getExecutedAtMillis();
  record.lost_at_ms = from.getLostAtMillis();
  record.session = {from.getSession()};
  record.sequence = {from.getSequence()};
  for (auto key : from.getKeys()) record.keys.emplace_back(text_of(key));
  record.type = from.getType();
  record.body = text_of(from.getBody());
  record.etag = from.getEtag();
  record.is_partial = from.getPartial();
  return record;
}

loss_update read_update(message::LossUpdate::Reader from) {
  return {{{from.getEpoch()}, {from.getIndex()}, from.getPosition()},
          from.getState(),
          from.getWallMillis()};
}

}  // namespace

loss_state next_loss_state(loss_state current, loss_state update) {
  const bool recovered = current == loss_state::SURVIVED || current == loss_state::EXECUTED_AGAIN;
  const bool is_replay_attempt =
      update == loss_state::REPLAYING || update == loss_state::REPLAY_REJECTED;
  return recovered && is_replay_attempt ? current : update;
}

std::string to_string(loss_kind kind) {
  return kind == loss_kind::ACKNOWLEDGED ? "acknowledged" : "unacknowledged";
}

std::string to_string(loss_state state) {
  switch (state) {
    case loss_state::LOST: return "lost";
    case loss_state::SURVIVED: return "survived";
    case loss_state::EXECUTED_AGAIN: return "executed again";
    case loss_state::UNCERTAIN: return "uncertain";
    case loss_state::REPLAYING: return "replay unknown";
    case loss_state::REPLAYED: return "replayed";
    case loss_state::REPLAY_REJECTED: return "replay rejected";
    case loss_state::WITHOUT_EFFECT: return "executed again without effect";
  }
  return "unknown (written by a newer program)";
}

void fill(message::Loss::Builder to, const loss& from) {
  to.setService(from.service);
  to.setPartition(from.partition.index);
  to.setPartitions(from.partition.count);
  to.setEpoch(from.key.epoch.value);
  to.setIndex(from.key.index.value);
  to.setPosition(from.key.position);
  to.setKind(from.kind);
  to.setOrigin(from.origin_node);
  to.setNode(from.node);
  to.setReason(from.reason);
  to.setExecutedAtMillis(from.executed_at_ms);
  to.setLostAtMillis(from.lost_at_ms);
  to.setSession(from.session.value);
  to.setSequence(from.sequence.value);
  auto keys = to.initKeys(static_cast<unsigned>(from.keys.size()));
  for (unsigned i = 0; i < keys.size(); ++i) keys.set(i, data_of(from.keys[i]));
  to.setType(from.type);
  if (!from.body.empty()) to.setBody(data_of(from.body));
  to.setEtag(from.etag);
  to.setPartial(from.is_partial);
}

std::string encode(const loss& record) {
  capnp::MallocMessageBuilder message;
  fill(message.initRoot<message::LossEntry>().initLoss(), record);
  return to_bytes(message);
}

std::string encode(const loss_update& record) {
  capnp::MallocMessageBuilder message;
  auto builder = message.initRoot<message::LossEntry>().initUpdate();
  builder.setEpoch(record.key.epoch.value);
  builder.setIndex(record.key.index.value);
  builder.setPosition(record.key.position);
  builder.setState(record.state);
  builder.setWallMillis(record.wall_ms);
  return to_bytes(message);
}

bool decode_loss_entry(std::string_view bytes, const loss_visitor& visit) {
  if (bytes.size() % sizeof(capnp::word) != 0) return false;
  const std::string aligned{bytes};  // as_words() requires 8-byte alignment.
  try {
    capnp::FlatArrayMessageReader reader{as_words(aligned),
                                         reader_options(aligned.size() / sizeof(capnp::word))};
    auto entry = reader.getRoot<message::LossEntry>();
    switch (entry.which()) {
      case message::LossEntry::LOSS: visit.on_loss(read_loss(entry.getLoss())); return true;
      case message::LossEntry::UPDATE: visit.on_update(read_update(entry.getUpdate())); return true;
    }
  } catch (const kj::Exception&) {
    return false;
  }
  return true;  // Skip record types that a newer program version wrote.
}

}  // namespace understudy
