// Writes the seed corpus of frames_fuzz to the directory given as the argument. The corpus has
// valid frames of several types, each as a separate payload and all together as one stream.
#include "tests/fuzz/seed_file.hpp"
#include "tests/messages/frame_samples.hpp"

#include <capnp/dynamic.h>

#include "messages/status.capnp.h"

namespace {

using understudy::test::append_to;
using understudy::test::bytes;

template <class Body, class Fill>
understudy::frame sample(Fill fill) {
  return understudy::make_frame<Body>(understudy::test::sample_envelope(), fill);
}

understudy::frame submit() {
  return sample<understudy::message::SubmitBatch>(
      [](understudy::message::SubmitBatch::Builder batch) {
        batch.setSession(1);
        auto requests = batch.initRequests(2);
        requests[0].setSequence(1);
        requests[0].setType(77);
        requests[0].getBody().initAs<understudy::message::Hello>().setNode("inner");
        requests[1].getBody().setAs<capnp::Text>("text");
      });
}

understudy::frame replies() {
  return sample<understudy::message::ReplyBatch>(
      [](understudy::message::ReplyBatch::Builder batch) {
        auto reply = batch.initReplies(1)[0];
        reply.setText("why");
        reply.setBody(kj::StringPtr{"12345678"}.asBytes());
      });
}

understudy::frame append() {
  capnp::MallocMessageBuilder entry;
  auto log = entry.initRoot<understudy::message::LogEntry>();
  auto changes = log.initChanges(3);
  changes[0].setKey(kj::StringPtr{"k"}.asBytes());
  changes[0].setValue(kj::StringPtr{"v"}.asBytes());
  changes[1].setErased();
  changes[2].setCleared();
  log.initOutcomes(1)[0].setSequence(3);
  log.initSessions(1)[0].setSession(4);
  const auto words = capnp::messageToFlatArray(entry);
  return sample<understudy::message::AppendRequest>(
      [&](understudy::message::AppendRequest::Builder request) {
        request.initEntries(1).set(0, words.asBytes());
      });
}

understudy::frame node_status() {
  return sample<understudy::message::NodeStatus>(
      [](understudy::message::NodeStatus::Builder status) {
        status.setNode("a");
        status.initNodes(1)[0].setState("alive");
        status.initServices(1)[0].initReplicas(1)[0].setNode("b");
      });
}

std::vector<understudy::frame> samples() {
  return {understudy::test::hello_frame("a"),
          understudy::test::append_frame(3, 40),
          understudy::test::append_frame(30, 60, 1),  // has several segments
          sample<understudy::message::VoteRequest>([](auto request) { request.setLastIndex(3); }),
          sample<understudy::message::TimeoutNow>([](auto) {}),
          submit(),
          replies(),
          append(),
          node_status()};
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) return 2;
  const understudy::fuzz::seed_directory seeds{argv[1]};
  bytes all{std::byte{0}, std::byte{16}};
  std::size_t number = 0;
  for (const auto& f : samples()) {
    bytes payload{std::byte{1}, std::byte{7}};
    payload.insert(payload.end(), f.payload().begin(), f.payload().end());
    seeds.write("payload-" + std::to_string(number++), payload);
    append_to(all, f);
  }
  seeds.write("stream", all);
  return seeds.complete() ? 0 : 1;
}
