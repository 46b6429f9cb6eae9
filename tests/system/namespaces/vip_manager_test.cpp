// Tests the live VIP manager's worker (`vip_worker`), which adds, announces and removes virtual
// addresses, on real interfaces. The hosts a, b and c are network namespaces on one switch.
#include "runtime/live/addresses/live_vip_manager.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "tests/support/network_namespaces.hpp"
#include "tests/support/waiting.hpp"

#include <gtest/gtest.h>

#include <condition_variable>
#include <optional>
#include <poll.h>
#include <unistd.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using test::netns_guard;
using test::network_namespaces;

constexpr auto deadline = 20s;

/// A thread-safe queue of the results that a worker thread reports to the test.
template <class T>
class result_queue {
 public:
  void add(T value) {
    std::lock_guard lock{mutex_};
    all_.push_back(std::move(value));
    changed_.notify_all();
  }
  /// Waits for the next result that satisfies `matches`, skipping all earlier results. Returns
  /// nullopt on timeout.
  template <class Predicate>
  std::optional<T> wait_for(Predicate matches) {
    std::unique_lock lock{mutex_};
    std::optional<T> found;
    changed_.wait_for(lock, deadline, [&] {
      while (!found && read_ < all_.size())
        if (matches(all_[read_++])) found = all_[read_ - 1];
      return found.has_value();
    });
    return found;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<T> all_;
  std::size_t read_ = 0;
};

time_point in(duration from_now) {
  return monotonic_now() + from_now;
}

class VipManager : public ::testing::Test {
 protected:
  void SetUp() override {
    if (auto skip_reason = test::netns_skip_reason(); !skip_reason.empty())
      GTEST_SKIP() << skip_reason;
    net_.emplace(std::vector<std::string>{"a", "b", "c"});
  }

  std::unique_ptr<vip_worker> open_at(const std::string& host, unsigned lifetime_s = 0) {
    netns_guard in_namespace{*net_, host};
    leftovers_.clear();
    auto opened_worker = vip_worker::open({"e0", {v4_, v6_}, lifetime_s}, leftovers_);
    EXPECT_TRUE(opened_worker) << opened_worker.error().text;
    (*opened_worker)->watch([this](const vip_event& event) { events_.add(event); });
    // Commands run in order, so the watch is in effect once the release has completed.
    release(**opened_worker);
    return std::move(*opened_worker);
  }
  bool acquire(vip_worker& worker, duration length = 1h) {
    result_queue<bool> answer;
    worker.acquire(in(length), [&](const status& s) { answer.add(static_cast<bool>(s)); });
    return answer.wait_for([](bool) { return true; }).value_or(false);
  }
  void release(vip_worker& worker) {
    result_queue<bool> answer;
    worker.release([&](const status& s) { answer.add(static_cast<bool>(s)); });
    EXPECT_TRUE(answer.wait_for([](bool succeeded) { return succeeded; }));
  }
  std::optional<vip_event> event(vip_event_kind kind) {
    return events_.wait_for([kind](const vip_event& e) { return e.kind == kind; });
  }
  bool both_at(const std::string& host) {
    return net_->has_address(host, "10.77.0.100") && net_->has_address(host, "fd77::100");
  }
  bool none_at(const std::string& host) {
    return !net_->has_address(host, "10.77.0.100") && !net_->has_address(host, "fd77::100");
  }
  /// Runs `ip` in the host's network namespace and returns the output.
  std::string ip_output(const std::string& host, std::vector<std::string> words) {
    std::string text;
    words.insert(words.begin(), {"ip", "-n", net_->namespace_of(host)});
    EXPECT_EQ(test::run_command(words, &text), 0) << text;
    return text;
  }
  bool reaches(const std::string& host, const std::string& address) {
    std::string text;
    return test::run_command({"ip", "netns", "exec", net_->namespace_of(host), "ping", "-c", "1",
                              "-w", "20", address},
                             &text) == 0;
  }
  /// Waits until the socket receives a packet that claims `address`. Returns nullopt on timeout.
  std::optional<neighbour::claim> receive_claim(const packet_socket& s, const ip_prefix& address) {
    const auto end = in(deadline);
    while (in(0s) < end) {
      pollfd watched{s.descriptor(), POLLIN, 0};
      (void)::poll(&watched, 1, 1000);
      while (auto claim = s.next_claim())
        if (claim->address.bytes == address.bytes) return claim;
    }
    return std::nullopt;
  }

  ip_prefix v4_ = *parse_ip_prefix("10.77.0.100/24");
  ip_prefix v6_ = *parse_ip_prefix("fd77::100/64");
  std::optional<network_namespaces> net_;
  std::vector<ip_prefix> leftovers_;
  result_queue<vip_event> events_;
};

TEST_F(VipManager, AddsAndRemovesIpv4AndIpv6Addresses) {
  auto worker = open_at("a");
  EXPECT_TRUE(none_at("a"));
  ASSERT_TRUE(acquire(*worker));
  EXPECT_TRUE(both_at("a"));
  release(*worker);
  EXPECT_TRUE(none_at("a"));
}

TEST_F(VipManager, AnnouncesAcquiredAddresses) {
  auto worker = open_at("a");
  std::vector<packet_socket> listening;
  {
    netns_guard in_namespace{*net_, "c"};
    const auto index = (*(*netlink::open())->interface("e0")).index;
    listening.push_back(std::move(*packet_socket::open(index, packet_socket::family::arp)));
    listening.push_back(
        std::move(*packet_socket::open(index, packet_socket::family::neighbour_discovery)));
  }
  ASSERT_TRUE(acquire(*worker));
  for (const auto& [s, address] : {std::pair{&listening[0], v4_}, {&listening[1], v6_}}) {
    const auto claim = receive_claim(*s, address);
    ASSERT_TRUE(claim) << to_string(address);
    EXPECT_EQ(claim->mac, worker->interface().hardware);
  }
}

TEST_F(VipManager, ReleasesAddressesAtDeadlineWithoutCommand) {
  auto worker = open_at("a");
  ASSERT_TRUE(acquire(*worker, 50ms));
  ASSERT_TRUE(event(vip_event_kind::expired));
  EXPECT_TRUE(none_at("a"));
}

TEST_F(VipManager, RejectsAcquireWithExpiredDeadline) {
  auto worker = open_at("a");
  EXPECT_FALSE(acquire(*worker, -1ms));
  EXPECT_TRUE(none_at("a"));
}

TEST_F(VipManager, RemovesAddressesLeftByPreviousProcess) {
  for (const unsigned lifetime_s : {0u, 1000u}) {
    {
      netns_guard in_namespace{*net_, "a"};
      const auto opened = netlink::open();
      const auto& kernel = *opened;
      const auto index = (*kernel->interface("e0")).index;
      for (const auto& address : {v4_, v6_}) ASSERT_TRUE(kernel->add(index, address, lifetime_s));
    }
    auto worker = open_at("a");
    EXPECT_EQ(leftovers_, (std::vector{v4_, v6_}));
    EXPECT_TRUE(none_at("a"));
  }
}

// keepalived had this bug: acassen/keepalived#353.
TEST_F(VipManager, NeitherAcquiresNorRemovesAddressOfAnotherProgram) {
  for (const auto* address :
       {"10.77.0.100/24", "10.77.0.100/32", "fd77::100/64", "fd77::100/128"}) {
    SCOPED_TRACE(address);
    net_->ip("a", {"addr", "add", address, "dev", "e0", "nodad"});
    {
      auto worker = open_at("a");
      EXPECT_TRUE(leftovers_.empty());
      EXPECT_FALSE(acquire(*worker));
      result_queue<std::vector<hardware_address>> answer;
      worker->probe(10ms, [&](std::vector<hardware_address> claimed_by) {
        answer.add(std::move(claimed_by));
      });
      const std::vector expected{worker->interface().hardware};
      EXPECT_TRUE(answer.wait_for([&](const auto& claimed_by) { return claimed_by == expected; }));
      release(*worker);
    }
    EXPECT_NE(ip_output("a", {"addr", "show", "dev", "e0"}).find(address), std::string::npos);
    net_->ip("a", {"addr", "del", address, "dev", "e0"});
  }
}

// A restarting network service removes all addresses and then adds the host's permanent addresses
// again.
TEST_F(VipManager, KeepsHostAddressesThatAreAddedAfterAcquire) {
  auto worker = open_at("a");
  ASSERT_TRUE(acquire(*worker));
  net_->ip("a", {"addr", "flush", "dev", "e0", "scope", "global"});
  ASSERT_TRUE(event(vip_event_kind::removed));
  ASSERT_TRUE(acquire(*worker));
  net_->ip("a", {"addr", "add", "10.77.0.1/24", "dev", "e0"});
  net_->ip("a", {"addr", "add", "fd77::1/64", "dev", "e0", "nodad"});
  release(*worker);
  EXPECT_TRUE(none_at("a"));
  EXPECT_TRUE(net_->has_address("a", "10.77.0.1"));
  EXPECT_TRUE(net_->has_address("a", "fd77::1"));
  for (const auto* neighbour : {"10.77.0.2", "fd77::2"}) EXPECT_TRUE(reaches("a", neighbour));
}

// If the virtual address shared the host's subnet route, the kernel would expire that route
// together with the address.
TEST_F(VipManager, DoesNotChangeHostRoutes) {
  const auto before = ip_output("a", {"-6", "route", "show", "fd77::/64"});
  auto worker = open_at("a", 1000);
  ASSERT_TRUE(acquire(*worker));
  ASSERT_TRUE(acquire(*worker)) << "renewed";
  EXPECT_EQ(ip_output("a", {"-6", "route", "show", "fd77::/64", "proto", "kernel"}),
            ip_output("b", {"-6", "route", "show", "fd77::/64", "proto", "kernel"}));
  release(*worker);
  EXPECT_EQ(ip_output("a", {"-6", "route", "show", "fd77::/64"}), before);
}

TEST_F(VipManager, IsReachableOnInterfaceWithoutOtherAddress) {
  net_->ip("a", {"addr", "flush", "dev", "e0", "scope", "global"});
  auto worker = open_at("a");
  ASSERT_TRUE(acquire(*worker));
  for (const auto* address : {"10.77.0.100", "fd77::100"}) EXPECT_TRUE(reaches("c", address));
}

// An outgoing connection with the virtual address as source would break when the address moves
// (kube-vip/kube-vip#1198).
TEST_F(VipManager, VirtualAddressIsNotSourceOfOutgoingConnections) {
  auto worker = open_at("a");
  ASSERT_TRUE(acquire(*worker));
  // The longest-prefix rule alone (RFC 6724, rule 8) would select the virtual address.
  for (const auto* to : {"10.77.0.101", "fd77::101"})
    EXPECT_EQ(ip_output("a", {"route", "get", to}).find("::100 "), std::string::npos);
  EXPECT_NE(ip_output("a", {"route", "get", "fd77::101"}).find("src fd77::1 "), std::string::npos);
  EXPECT_NE(ip_output("a", {"route", "get", "10.77.0.101"}).find("src 10.77.0.1 "),
            std::string::npos);
}

// The MAC address of a bond changes when the bond's first card fails (acassen/keepalived#1112,
// #2298).
TEST_F(VipManager, AnnouncesCurrentMacAddress) {
  auto worker = open_at("a");
  std::optional<packet_socket> listening;
  {
    netns_guard in_namespace{*net_, "c"};
    const auto index = (*(*netlink::open())->interface("e0")).index;
    listening = std::move(*packet_socket::open(index, packet_socket::family::arp));
  }
  net_->ip("a", {"link", "set", "e0", "address", "02:00:00:00:00:0a"});
  ASSERT_TRUE(event(vip_event_kind::mac_changed));
  ASSERT_TRUE(acquire(*worker));
  const auto claim = receive_claim(*listening, v4_);
  ASSERT_TRUE(claim);
  EXPECT_EQ(to_string(claim->mac), "02:00:00:00:00:0a");
}

TEST_F(VipManager, RecoversWhenInterfaceIsDeletedAndRecreated) {
  auto worker = open_at("a");
  ASSERT_TRUE(acquire(*worker));
  net_->ip("a", {"link", "del", "e0"});
  ASSERT_TRUE(event(vip_event_kind::link_down));
  EXPECT_FALSE(acquire(*worker));
  net_->add_interface("a");
  net_->ip("a", {"link", "set", "e0", "up"});
  ASSERT_TRUE(event(vip_event_kind::link_up));
  ASSERT_TRUE(acquire(*worker));
  EXPECT_TRUE(both_at("a"));
  EXPECT_TRUE(reaches("c", "10.77.0.100"));
}

TEST_F(VipManager, IdentifiesInterfaceByName) {
  auto worker = open_at("a");
  net_->ip("a", {"link", "set", "e0", "down"});
  net_->ip("a", {"link", "set", "e0", "name", "e9"});
  net_->ip("a", {"link", "set", "e9", "up"});
  ASSERT_TRUE(event(vip_event_kind::link_down));
  EXPECT_FALSE(acquire(*worker));
  net_->ip("a", {"link", "set", "e9", "down"});
  net_->ip("a", {"link", "set", "e9", "name", "e0"});
  net_->ip("a", {"link", "set", "e0", "up"});
  ASSERT_TRUE(event(vip_event_kind::link_up));
  EXPECT_TRUE(acquire(*worker));
}

TEST_F(VipManager, RemovesAddressesOnDestruction) {
  {
    auto worker = open_at("a");
    ASSERT_TRUE(acquire(*worker));
  }
  EXPECT_TRUE(none_at("a"));
}

TEST_F(VipManager, ProbeDetectsForeignHost) {
  for (const auto* address : {"10.77.0.100/24", "fd77::100/64"}) {
    SCOPED_TRACE(address);
    net_->ip("c", {"addr", "add", address, "dev", "e0", "nodad"});
    auto worker = open_at("a");
    auto other = open_at("b");
    // The kernel of c starts to answer for a new IPv6 address only after `ip` has returned.
    EXPECT_TRUE(test::eventually([&] {
      const auto answer = std::make_shared<result_queue<std::vector<hardware_address>>>();
      worker->probe(200ms,
                    [answer](std::vector<hardware_address> all) { answer->add(std::move(all)); });
      const auto claimed_by = answer->wait_for([](const auto&) { return true; });
      return claimed_by && claimed_by->size() == 1;
    }));
    net_->ip("c", {"addr", "del", address, "dev", "e0"});
  }
}

TEST_F(VipManager, ProbeFindsNoHostWhenAddressesAreUnused) {
  auto worker = open_at("a");
  result_queue<std::vector<hardware_address>> answer;
  worker->probe(
      50ms, [&](std::vector<hardware_address> claimed_by) { answer.add(std::move(claimed_by)); });
  EXPECT_TRUE(answer.wait_for([](const auto& claimed_by) { return claimed_by.empty(); }));
}

TEST_F(VipManager, ReportsDuplicateAddress) {
  auto worker = open_at("a");
  auto rival = open_at("b");
  ASSERT_TRUE(acquire(*worker));
  ASSERT_TRUE(acquire(*rival));
  const auto duplicate = events_.wait_for([&](const vip_event& e) {
    return e.kind == vip_event_kind::duplicate && e.claimed_by == rival->interface().hardware;
  });
  ASSERT_TRUE(duplicate);
  EXPECT_NE(duplicate->reason.find(to_string(rival->interface().hardware)), std::string::npos);
}

TEST_F(VipManager, ReportsAddressRemovedByAnotherProgram) {
  auto worker = open_at("a");
  ASSERT_TRUE(acquire(*worker));
  net_->ip("a", {"addr", "del", "10.77.0.100/32", "dev", "e0"});
  EXPECT_TRUE(event(vip_event_kind::removed));
}

TEST_F(VipManager, ReportsLinkDownAndUp) {
  auto worker = open_at("a");
  EXPECT_TRUE(worker->interface().up);
  net_->set_link_up("a", false);
  EXPECT_TRUE(event(vip_event_kind::link_down));
  net_->set_link_up("a", true);
  EXPECT_TRUE(event(vip_event_kind::link_up));
}

TEST_F(VipManager, ReportsMissingInterface) {
  netns_guard in_namespace{*net_, "a"};
  const auto opened_worker = vip_worker::open({"nosuch0", {v4_}, 0}, leftovers_);
  ASSERT_FALSE(opened_worker);
  EXPECT_NE(opened_worker.error().text.find("there is no interface nosuch0"), std::string::npos);
}

// The kernel removes an address at the end of the address's lifetime, even if the process that
// added the address is dead.
TEST_F(VipManager, KernelRemovesAddressAfterLifetime) {
  {
    netns_guard in_namespace{*net_, "a"};
    auto kernel = netlink::open();
    ASSERT_TRUE(kernel);
    const auto index = (*(*kernel)->interface("e0")).index;
    ASSERT_TRUE((*kernel)->add(index, v4_, 1));
    ASSERT_TRUE((*kernel)->add(index, v6_, 1));
    auto monitor = netlink_monitor::open(
        {[](const std::string&, int, const auto&) {}, [](int, const ip_prefix&) {}});
    const auto end = in(deadline);
    while (!none_at("a") && in(0s) < end) {
      pollfd watched{(*monitor)->descriptor(), POLLIN, 0};
      (void)::poll(&watched, 1, 1000);
      (void)(*monitor)->read();
    }
  }
  EXPECT_TRUE(none_at("a"));
}

TEST(NetworkCapabilities, AreReportedWhenMissing) {
  if (auto skip_reason = test::netns_skip_reason(); !skip_reason.empty())
    GTEST_SKIP() << skip_reason;
  EXPECT_EXIT(
      {
        if (::setuid(65534) != 0) std::exit(3);
        const auto able = check_network_capabilities();
        std::fprintf(stderr, "%s\n", able ? "able" : able.error().text.c_str());
        std::exit(able ? 1 : 0);
      },
      ::testing::ExitedWithCode(0), "needs CAP_NET_ADMIN and CAP_NET_RAW");
}

}  // namespace
}  // namespace understudy
