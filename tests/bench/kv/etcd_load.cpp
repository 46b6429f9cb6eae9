// Runs the loads of kv_throughput_bench against an etcd cluster on loopback, over gRPC. Writes are
// Puts, and reads are linearizable Ranges of one key. The number of calls in flight is the number
// of clients times the pipeline depth. One thread with one completion queue sends the next call
// when a response arrives.
//
// Usage: kv_etcd_load RUNS SECONDS [conns=2] [all] [load=LOAD [read]] PORT...
//
// The ports are the client ports of the members. By default, all calls go to the leader, which
// avoids forwarding. "all" spreads the connections over all members. "conns" sets the number of
// connections, at most one per client. report.py starts etcd and runs this program.
#include "tests/bench/kv/etcd_kv.grpc.pb.h"
#include "tests/bench/kv/load_series.hpp"

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <memory>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

namespace {

using namespace std::chrono_literals;
using namespace etcdserverpb;
using clock_type = std::chrono::steady_clock;
using understudy::bench::load_options;
using understudy::bench::load_result;

std::string at(std::uint16_t port) {
  return "127.0.0.1:" + std::to_string(port);
}

/// Waits until all members agree on a leader, and returns the leader's port.
std::uint16_t leader_of(const std::vector<std::uint16_t>& ports) {
  for (const auto end = clock_type::now() + 30s; clock_type::now() < end;) {
    std::size_t agree = 0;
    std::uint64_t leader = 0;
    std::uint16_t leader_port = 0;
    for (const auto port : ports) {
      const auto channel = grpc::CreateChannel(at(port), grpc::InsecureChannelCredentials());
      grpc::ClientContext context;
      context.set_deadline(std::chrono::system_clock::now() + 1s);
      context.set_wait_for_ready(true);
      StatusResponse status;
      if (!Maintenance::NewStub(channel)->Status(&context, {}, &status).ok()) break;
      if (status.leader() == 0 || (agree > 0 && status.leader() != leader)) break;
      leader = status.leader();
      if (status.header().member_id() == leader) leader_port = port;
      ++agree;
    }
    if (agree == ports.size() && leader_port != 0) return leader_port;
    std::this_thread::sleep_for(50ms);
  }
  throw std::runtime_error{"etcd has no leader that all members know"};
}

/// Exits without waiting for the calls in flight.
[[noreturn]] void give_up() {
  std::fprintf(stderr, "etcd does not answer\n");
  std::_Exit(1);
}

struct call {
  grpc::ClientContext context;
  grpc::Status status;
  PutResponse put_response;
  RangeResponse range_response;
  std::unique_ptr<grpc::ClientAsyncResponseReader<PutResponse>> put;
  std::unique_ptr<grpc::ClientAsyncResponseReader<RangeResponse>> range;
  clock_type::time_point sent;
  std::size_t client = 0;
};

class load {
 public:
  load(const load_options& options, std::size_t connections) : options_(options) {
    put_.set_value(std::string(options.value_bytes, 'v'));
    for (std::size_t i = 0; i < std::min(connections, options.connections); ++i) {
      grpc::ChannelArguments own;
      own.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);  // Do not share connections.
      // Disables retries and deadlines, which saves a fifth of the CPU time.
      own.SetInt(GRPC_ARG_MINIMAL_STACK, 1);
      const auto where = at(options.ports[i % options.ports.size()]);
      auto channel = grpc::CreateCustomChannel(where, grpc::InsecureChannelCredentials(), own);
      if (!channel->WaitForConnected(std::chrono::system_clock::now() + 5s))
        throw std::runtime_error{"cannot connect to " + where};
      stubs_.push_back(KV::NewStub(channel));
    }
  }

  ~load() {
    calls_.Shutdown();
    void* tag = nullptr;
    for (bool ok = false; calls_.Next(&tag, &ok);) delete static_cast<call*>(tag);
  }
  load(const load&) = delete;
  load& operator=(const load&) = delete;

  load_result run() {
    const auto cpu_before = understudy::bench::cpu_seconds();
    const auto started_at = clock_type::now();
    until_ = started_at + std::chrono::duration_cast<clock_type::duration>(
                              std::chrono::duration<double>(options_.seconds));
    for (std::size_t i = 0; i < options_.connections * options_.pipeline; ++i) send(i);
    const auto deadline = std::chrono::system_clock::now() + (until_ - started_at) + 10s;
    void* tag = nullptr;
    bool ok = false;
    while (in_flight_ > 0) {
      if (calls_.AsyncNext(&tag, &ok, deadline) != grpc::CompletionQueue::GOT_EVENT) give_up();
      on_response(std::unique_ptr<call>{static_cast<call*>(tag)});
    }
    const auto seconds = std::chrono::duration<double>(clock_type::now() - started_at).count();
    auto summary = understudy::bench::result_of(std::move(latencies_), seconds, cpu_before);
    summary.errors = errors_;
    summary.first_error = first_error_;
    return summary;
  }

 private:
  void send(std::size_t client) {
    auto next = std::make_unique<call>();
    next->client = client;
    const auto key = "key:" + std::to_string(random_() % options_.keys);
    auto& stub = *stubs_[client % stubs_.size()];
    next->sent = clock_type::now();
    ++in_flight_;
    if (options_.read) {
      range_.set_key(key);
      next->range = stub.AsyncRange(&next->context, range_, &calls_);
      next->range->Finish(&next->range_response, &next->status, next.get());
    } else {
      put_.set_key(key);
      next->put = stub.AsyncPut(&next->context, put_, &calls_);
      next->put->Finish(&next->put_response, &next->status, next.get());
    }
    (void)next.release();  // The completion queue returns the pointer as the tag.
  }

  void on_response(std::unique_ptr<call> done) {
    const auto now = clock_type::now();
    --in_flight_;
    if (done->status.ok()) {
      latencies_.push_back(std::chrono::duration<float, std::micro>(now - done->sent).count());
    } else if (++errors_ == 1) {
      first_error_ = done->status.error_message();
    }
    if (now < until_) send(done->client);
  }

  load_options options_;
  std::vector<std::unique_ptr<KV::Stub>> stubs_;
  grpc::CompletionQueue calls_;
  PutRequest put_;
  RangeRequest range_;
  std::minstd_rand random_{7};
  clock_type::time_point until_;
  std::size_t in_flight_ = 0;
  std::uint64_t errors_ = 0;
  std::string first_error_;
  std::vector<float> latencies_;
};

int run(int argc, char** argv) {
  load_options options;
  std::size_t connections = 2;
  bool all = false;
  std::string only;
  for (int i = 3; i < argc; ++i) {
    const std::string word = argv[i];
    if (word == "all")
      all = true;
    else if (word == "read")
      options.read = true;
    else if (word.starts_with("conns="))
      connections = std::max<std::size_t>(std::strtoul(word.c_str() + 6, nullptr, 10), 1);
    else if (word.starts_with("load="))
      only = word.substr(5);
    else
      options.ports.push_back(static_cast<std::uint16_t>(std::atoi(argv[i])));
  }
  if (options.ports.empty()) {
    std::printf("no ports of etcd given: tests/bench/report.py starts it and runs this\n");
    return 0;
  }
  options.seconds = std::atof(argv[2]);
  const auto leader = leader_of(options.ports);
  if (!all) options.ports = {leader};
  const auto runner = [&](const load_options& each) { return load{each, connections}.run(); };
  const int runs = std::atoi(argv[1]);
  if (only.empty()) {
    understudy::bench::measure_series(options, runs, runner);
  } else {
    const auto name = understudy::bench::parse_shape(only, options);
    understudy::bench::measure(name, options, runs, runner);
  }
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  try {
    return run(argc, argv);
  } catch (const std::exception& e) {
    std::fprintf(stderr, "%s\n", e.what());
    return 1;
  }
}
