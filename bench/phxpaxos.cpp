// Three nodes of PhxPaxos, as three processes on 127.0.0.1. `phxpaxos DIRECTORY FIRST_PORT` prints how many milliseconds the
// first start took. Then each line `CALLERS BATCH PER_SECOND SECONDS` on stdin is a load, with its callers in the process of the
// master, and is answered with `COMMITS MEDIAN_MS P99_MS FAILURES`.
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <thread>
#include <vector>

#include "phxpaxos/node.h"

using Clock = std::chrono::steady_clock;

constexpr int kNodes = 3;
constexpr int kGroup = 0;
constexpr int kMachine = 1;
constexpr int kBatchDelayMs = 10;

class Discard : public phxpaxos::StateMachine {
 public:
  const int SMID() const override { return kMachine; }
  bool Execute(const int, const uint64_t, const std::string&, phxpaxos::SMCtx*) override { return true; }
};

double MsSince(Clock::time_point start) {
  return std::chrono::duration<double, std::milli>(Clock::now() - start).count();
}

void Measure(phxpaxos::Node* node, int callers, int batch, int per_second, double seconds) {
  if (batch > 0) {
    node->SetBatchCount(kGroup, batch);
    node->SetBatchDelayTimeMs(kGroup, kBatchDelayMs);
  }
  const std::string value(100, 'x');
  std::atomic<long> failed(0);
  std::vector<std::vector<double>> latencies(callers);
  const auto start = Clock::now();
  // The calls block, so each caller needs a thread.
  std::vector<std::thread> threads;
  for (auto& mine : latencies) {
    threads.emplace_back([&] {
      phxpaxos::SMCtx context(kMachine, nullptr);
      while (MsSince(start) < seconds * 1000) {
        const auto at = Clock::now();
        uint64_t instance = 0;
        uint32_t index = 0;
        const int error = batch > 0 ? node->BatchPropose(kGroup, value, instance, index, &context)
                                    : node->Propose(kGroup, value, instance, &context);
        if (error != 0) failed++;
        else mine.push_back(MsSince(at));
        if (per_second > 0) std::this_thread::sleep_until(at + std::chrono::microseconds(1000000 / per_second));
      }
    });
  }
  for (auto& thread : threads) thread.join();
  std::vector<double> all;
  for (auto& mine : latencies) all.insert(all.end(), mine.begin(), mine.end());
  std::sort(all.begin(), all.end());
  const size_t count = all.size();
  if (count == 0) all.push_back(0);
  printf("%zu %.3f %.3f %ld\n", count, all[count / 2], all[count * 99 / 100], failed.load());
  fflush(stdout);
}

int Run(int index, const std::string& directory, int first_port) {
  const auto start = Clock::now();
  Discard machine;
  phxpaxos::Options options;
  options.sLogStoragePath = directory + "/" + std::to_string(index);
  mkdir(options.sLogStoragePath.c_str(), 0755);
  options.bUseBatchPropose = true;
  for (int i = 0; i < kNodes; i++) options.vecNodeInfoList.emplace_back("127.0.0.1", first_port + i);
  options.oMyNode = options.vecNodeInfoList[index];
  phxpaxos::GroupSMInfo group;
  group.iGroupIdx = kGroup;
  group.vecSMList.push_back(&machine);
  group.bIsUseMaster = true;
  options.vecGroupSMInfoList.push_back(group);
  phxpaxos::Node* node = nullptr;
  if (const int error = phxpaxos::Node::RunNode(options, node)) {
    fprintf(stderr, "node %d does not start: %d\n", index, error);
    return 1;
  }
  while (!node->IsIMMaster(kGroup)) usleep(1000);
  printf("%.0f\n", MsSince(start));
  fflush(stdout);
  int callers, batch, per_second;
  double seconds;
  while (scanf("%d %d %d %lf", &callers, &batch, &per_second, &seconds) == 4) {
    Measure(node, callers, batch, per_second, seconds);
  }
  return 0;
}

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  pid_t nodes[kNodes];
  for (int index = 0; index < kNodes; index++) {
    nodes[index] = fork();
    if (nodes[index] > 0) continue;
    // Otherwise, a node without a majority would look for a master forever after the parent was killed.
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    _exit(Run(index, argv[1], atoi(argv[2])));
  }
  // Only the master exits on its own.
  wait(nullptr);
  for (const pid_t node : nodes) kill(node, SIGKILL);
}
