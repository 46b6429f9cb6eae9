#include "tests/apps/kv/frontend/fake_replica.hpp"

#include "actors/client/service_client.hpp"

#include <caf/send.hpp>

namespace kv::test {

namespace {

using namespace understudy;

std::string reads_of(message::SubmitBatch::Reader batch) {
  const auto after = " after " + std::to_string(batch.getMinIndex());
  switch (batch.getReads()) {
    case message::ReadMode::LEADER: return "leader";
    case message::ReadMode::LOCAL: return "local" + after;
    case message::ReadMode::ALL: return "all";
    case message::ReadMode::BOUNDED: break;
  }
  return "bounded " + std::to_string(batch.getStalenessMicros()) + after;
}

void fill_fixed(message::Reply::Builder reply, const replica_script::fixed_outcome& fixed) {
  reply.setOutcome(fixed.outcome);
  reply.setReason(fixed.reason);
  reply.setText(fixed.text.c_str());
}

}  // namespace

void replica_script::hold() {
  std::lock_guard lock{mutex_};
  held_ = true;
}

void replica_script::release() {
  std::function<void()> wake;
  {
    std::lock_guard lock{mutex_};
    held_ = false;
    wake = wake_;
  }
  wake();
}

void replica_script::reply_with(std::optional<fixed_outcome> fixed) {
  std::lock_guard lock{mutex_};
  fixed_ = std::move(fixed);
}

std::vector<std::size_t> replica_script::batches() const {
  std::lock_guard lock{mutex_};
  return batches_;
}

bool replica_script::wait_for_requests(std::size_t count) const {
  std::unique_lock lock{mutex_};
  return changed_.wait_for(lock, std::chrono::seconds{60}, [&] { return requests_ >= count; });
}

std::vector<message::Acknowledge> replica_script::modes() const {
  std::lock_guard lock{mutex_};
  return modes_;
}

std::vector<std::string> replica_script::reads() const {
  std::lock_guard lock{mutex_};
  return reads_;
}

fake_replica::fake_replica(caf::actor_config& config, node_ptr node,
                           std::shared_ptr<replica_script> script)
    : node_actor(config, std::move(node)), script_(std::move(script)) {}

caf::behavior fake_replica::make_behavior() {
  register_as(replica_key("kv"));
  {
    std::lock_guard lock{script_->mutex_};
    // The reference is weak because the script outlives the actor system.
    script_->wake_ = [this, weak = caf::actor_cast<caf::weak_actor_ptr>(this)] {
      if (auto self = caf::actor_cast<caf::actor>(weak.lock()))
        caf::anon_send(self, task{[this] { reply_to_held(); }});
    };
  }
  return serve(dispatch_table{{
      on<message::OpenSession>(
          [this](message::OpenSession::Reader open, const understudy::sender& from) {
            send_frame<message::SessionOpened>(from.reply_address(), {}, [&](auto opened) {
              opened.setNonce(open.getNonce());
              opened.setSession(1);
            });
          }),
      on<message::WatchLeader>([](message::WatchLeader::Reader, const understudy::sender&) {}),
      on_frame<message::SubmitBatch>(
          [this](const frame& batch, const understudy::sender& from) { on_batch(batch, from); }),
  }});
}

void fake_replica::on_batch(const frame& batch, const understudy::sender& from) {
  opened_frame opened{batch};
  const auto submitted = opened.body<message::SubmitBatch>();
  const auto count = submitted.getRequests().size();
  bool held = false;
  {
    std::lock_guard lock{script_->mutex_};
    script_->batches_.push_back(count);
    script_->modes_.push_back(submitted.getAcknowledge());
    script_->reads_.push_back(reads_of(submitted));
    script_->requests_ += count;
    held = script_->held_;
  }
  script_->changed_.notify_all();
  if (held)
    held_.emplace_back(batch, from.reply_address());
  else
    send_replies(batch, from.reply_address());
}

void fake_replica::reply_to_held() {
  for (const auto& [batch, to] : std::exchange(held_, {})) send_replies(batch, to);
}

void fake_replica::send_replies(const frame& batch, const understudy::address& to) {
  std::optional<replica_script::fixed_outcome> fixed;
  {
    std::lock_guard lock{script_->mutex_};
    fixed = script_->fixed_;
  }
  view_.now = node().ports.clock->wall_ms();
  opened_frame opened{batch};
  const auto submitted = opened.body<message::SubmitBatch>();
  const auto requests = submitted.getRequests();
  send_frame<message::ReplyBatch>(to, {}, [&](message::ReplyBatch::Builder into) {
    into.setSession(submitted.getSession());
    into.setIndex(script_->batches().size());
    auto replies = into.initReplies(requests.size());
    for (unsigned i = 0; i < requests.size(); ++i) {
      replies[i].setSequence(requests[i].getSequence());
      if (fixed) {
        fill_fixed(replies[i], *fixed);
        continue;
      }
      capnp::MallocMessageBuilder reply;
      service_.find(requests[i].getType())->run(view_, requests[i].getBody(), reply);
      const auto bytes = to_bytes(reply);
      replies[i].setOutcome(message::Outcome::DONE);
      replies[i].setBody({reinterpret_cast<const capnp::byte*>(bytes.data()), bytes.size()});
    }
  });
}

}  // namespace kv::test
