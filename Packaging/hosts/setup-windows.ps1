<#
.SYNOPSIS
Installs or upgrades BoredMesh in WSL 2, from the Debian package beside this script.
.PARAMETER MemoryGB
The memory limit for all of WSL. If you have set none, the script offers 75% of the RAM.
.PARAMETER Uninstall
Undoes the setup, and asks whether to delete keys and models.
.PARAMETER Agent
Keeps the node running, and reports this computer's state to it. The setup starts this.
#>

# Windows PowerShell 5.1 has to run this file, so it is ASCII and avoids newer syntax.
[CmdletBinding(PositionalBinding = $false)]
param([ValidateRange(1, 4096)][int]$MemoryGB, [switch]$Uninstall, [switch]$Agent)
$ErrorActionPreference = 'Stop'

$distribution = 'BoredMesh'
$asRoot = '--distribution', $distribution, '--user', 'root'
$guest = '/usr/local/bin/bored-guest'
$config = Join-Path $env:USERPROFILE '.wslconfig'
$state = Join-Path $env:LOCALAPPDATA 'BoredMesh'
# An agent ends when this file changes or disappears.
$agentIdFile = Join-Path $state 'agent-id'
$firewallMarker = Join-Path $state 'has-firewall-rule'
$removeRule = 'if (Get-NetFirewallHyperVRule | Where-Object Name -eq BoredMesh) ' +
    '{ Remove-NetFirewallHyperVRule -Name BoredMesh }'
$runKey = 'HKCU:\Software\Microsoft\Windows\CurrentVersion\Run'
# This directory is in a user's PATH by default.
$launcher = Join-Path $env:LOCALAPPDATA 'Microsoft\WindowsApps\bored.cmd'
$launcherText = "@wsl.exe $asRoot --exec $guest run %*`r`n"
# Latin-1 preserves every byte of a file in UTF-8 or in a legacy code page.
$latin1 = [Text.Encoding]::GetEncoding(28591)

function Confirm-Step($question) { "$(Read-Host "$question [y/N]")" -match '^\s*y(es)?\s*$' }

# Returns a file's text, which is empty if there is no file, and the encoding that its BOM names.
function Read-File($path) {
    if (-not [IO.File]::Exists($path)) { return @{ Text = ''; Encoding = $latin1 } }
    $reader = [IO.StreamReader]::new([string]$path, $latin1, $true)
    try { @{ Text = $reader.ReadToEnd(); Encoding = $reader.CurrentEncoding } }
    finally { $reader.Dispose() }
}

# Replaces a file, or the target of a symbolic link, in one step.
function Write-File($path, $text, $encoding = $latin1) {
    $old = Get-Item -LiteralPath $path -Force -ErrorAction Ignore
    if ($old.LinkType -eq 'SymbolicLink') {
        $path = [IO.Path]::Combine($old.DirectoryName, @($old.Target)[0])
    }
    $null = [IO.Directory]::CreateDirectory([IO.Path]::GetDirectoryName($path))
    try {
        [IO.File]::WriteAllText("$path.new", $text, $encoding)
        if ($old) { [IO.File]::Replace("$path.new", $path, [NullString]::Value) }
        else { [IO.File]::Move("$path.new", $path) }
    } finally { [IO.File]::Delete("$path.new") }
}

function Invoke-Wsl {
    wsl.exe @args
    if ($LASTEXITCODE) { throw "This failed with exit code ${LASTEXITCODE}: wsl $args" }
}

# wsl.exe prints UTF-16, which PowerShell reads as bytes. Only the ASCII parts matter here.
function Read-Wsl { @(wsl.exe @args) -replace '[\x00\r]' }
function Test-Distribution { @(Read-Wsl --list --quiet) -contains $distribution }

# WSL falls back to NAT where mirroring fails, so the setting alone proves nothing.
function Test-PortOpen {
    [IO.File]::Exists($firewallMarker) -and
    @(Read-Wsl @asRoot --exec wslinfo --networking-mode) -contains 'mirrored'
}

# Only the firewall needs an administrator, who may be another user with other distributions.
function Invoke-Elevated($command) {
    try {
        $process = Start-Process powershell.exe -Verb RunAs -Wait -PassThru `
            -WorkingDirectory $env:SystemRoot `
            -ArgumentList "-NoProfile -Command `$ErrorActionPreference = 'Stop'; $command"
        if ($process.ExitCode -ne 0) { throw "This failed as administrator: $command" }
    } catch { throw "$_`nThe firewall step is left undone. To finish, run this script again." }
}

# --- .wslconfig ---
# A changed line says how to undo it: "memory=12GB # BoredMesh set 12GB, was: memory=4GB".

# Matches the first line that sets a key, which is the one that WSL uses.
function Find-Setting($key) {
    $section = if ($key -eq 'networkingMode') { '(wsl2|experimental)' } else { 'wsl2' }
    $inSection = "(?<=^[ \t]*\[$section\].*\n((?![ \t]*\[).*\n)*)"
    [regex]::Match((Read-File $config).Text, "$inSection[ \t]*$key[ \t]*=[^\r\n]*",
        'IgnoreCase, CultureInvariant, Multiline')
}

# Returns a line as it would be without this script. A value that the user has edited stays.
function Undo-Line($line) {
    $line -replace '^\s*\w+\s*=\s*(\w+)\s*# BoredMesh set \1(, was: |$)' `
        -replace '\s*# BoredMesh set .*'
}

function Set-Setting($key, $value, $reason) {
    if ((Find-Setting $key).Value -match "^[^=]*=\s*`"?$value\b") { return }
    if (-not (Confirm-Step "$reason Set $key=$value for all of WSL, in ${config}?")) { return }
    $file = Read-File $config
    $text = if ($file.Text) { $file.Text } else { "`r`n" }
    $newline = if ($text -match '(?<!\r)\n') { "`n" } else { "`r`n" }
    $line = "$key=$value # BoredMesh set $value"
    $old = Find-Setting $key
    $header = [regex]::Match($text, '(?im)^[ \t]*\[wsl2\][^\r\n]*')
    if ($old.Success) {
        if (Undo-Line $old.Value) { $line += ", was: $(Undo-Line $old.Value)" }
        $text = $text.Remove($old.Index, $old.Length).Insert($old.Index, $line)
    } elseif ($header.Success) {
        $text = $text.Insert($header.Index + $header.Length, "$newline$line")
    } else {
        $end = ($text -replace '\r?\n\z').Length
        $text = $text.Insert($end, "$newline[wsl2] # BoredMesh$newline$line")
    }
    Write-File $config $text $file.Encoding
}

function Restore-Settings {
    $file = Read-File $config
    $text = [regex]::Replace($file.Text, '(\r?\n)(.*# BoredMesh set [^\r\n]*)', {
            $line = Undo-Line $args[0].Groups[2].Value
            if ($line) { $args[0].Groups[1].Value + $line } else { '' }
        })
    # An added header stays if the user has put something under it.
    $text = $text -replace '\r?\n\[wsl2\] # BoredMesh(?=\s*(\[|\z))' `
        -replace '(?<=\[wsl2\]) # BoredMesh'
    if ($text -ceq $file.Text) { return }
    if ($text.Trim()) { Write-File $config $text $file.Encoding }
    else { [IO.File]::Delete($config) }
    "Restored $config. That takes effect after wsl --shutdown."
}

# --- The agent: each Get-...Signal function returns words for /run/bored-host ---

# Unlike the counters of Get-Counter, this class has the same names in every language.
function Get-LoadSignal {
    $processes = Get-CimInstance Win32_PerfRawData_PerfProc_Process -OperationTimeoutSec 10 `
        -Property Name, IDProcess, PercentProcessorTime, Timestamp_Sys100NS
    $before, $now, $used = $script:cpuTimes, @{ Clock = $processes[0].Timestamp_Sys100NS }, 0.0
    foreach ($process in $processes) {
        # Idle and _Total have the ID 0, and vmmem stands for a VM.
        $id = $process.IDProcess
        if ($id -eq 0 -or $process.Name -like 'vmmem*') { continue }
        $now[$id] = [double]$process.PercentProcessorTime
        if ($before) { $used += [Math]::Max(0.0, $now[$id] - $before[$id]) }
    }
    $script:cpuTimes = $now
    if ($before -and $now.Clock -gt $before.Clock) {
        $share = $used / ($now.Clock - $before.Clock) / [Environment]::ProcessorCount
        "load=$([int][Math]::Min(100.0, 100 * $share))"
    }
}

function Get-IdleSignal {
    # LASTINPUTINFO: its size, and a time in milliseconds that wraps at 32 bits.
    $info = [uint32[]](8, 0)
    if (-not [BoredMesh.Native]::GetLastInputInfo($info)) { return }
    $milliseconds = ([long][BoredMesh.Native]::GetTickCount() - $info[1] + 4GB) % 4GB
    "idle=$([Math]::Floor($milliseconds / 1000))"
}

function Get-PowerSignal {
    # SYSTEM_POWER_STATUS. 255 means unknown, flag 8 charging, and flag 128 no battery.
    $status = [byte[]]::new(12)
    if (-not [BoredMesh.Native]::GetSystemPowerStatus($status)) { return }
    $ac, $flags, $percent = $status[0..2]
    if ($ac -eq 1) { 'plugged=yes' } elseif ($ac -ne 255) { 'plugged=no' }
    if ($flags -band 128 -or $percent -eq 255) { return }
    "battery=$percent"
    if ($ac -eq 1 -and -not ($flags -band 8)) { 'full=yes' } else { 'full=no' }
}

function Get-AddressSignal {
    # Virtual switches and most VPNs have no gateway, or 0.0.0.0.
    Get-CimInstance Win32_NetworkAdapterConfiguration -Filter 'IPEnabled = TRUE' |
        Where-Object { $_.DefaultIPGateway -match '^[1-9]\d*\.' } | Sort-Object IPConnectionMetric |
        ForEach-Object { @($_.IPAddress) -match '^[\d.]+$' } | Select-Object -First 1 |
        ForEach-Object { "address=${_}:7777" }
}

# WSL stops a distribution that runs only services. The wsl.exe that takes the reports prevents it.
function Send-Signals($isWanted) {
    $sensors = 'Get-LoadSignal', 'Get-IdleSignal', 'Get-PowerSignal'
    if (Test-PortOpen) { $sensors += 'Get-AddressSignal' }
    # In PowerShell 5.1, a pipeline would pass nothing on until its end.
    $start = [Diagnostics.ProcessStartInfo]::new('wsl.exe', "$asRoot --exec $guest receive")
    $start.UseShellExecute, $start.RedirectStandardInput = $false, $true
    $receiver = [Diagnostics.Process]::Start($start)
    try {
        while (-not $receiver.HasExited -and (& $isWanted)) {
            $words = foreach ($sensor in $sensors) { try { & $sensor } catch { Write-Warning $_ } }
            $receiver.StandardInput.WriteLine("$words")
            Start-Sleep -Seconds 5
        }
    } finally { $receiver.StandardInput.Close() }
}

function Invoke-Agent {
    $id = (Read-File $agentIdFile).Text
    if (-not $id) { throw 'BoredMesh is not installed. Run this without -Agent.' }
    Add-Type -Namespace BoredMesh -Name Native -MemberDefinition '
        [DllImport("user32")] public static extern bool GetLastInputInfo([In, Out] uint[] info);
        [DllImport("kernel32")] public static extern uint GetTickCount();
        [DllImport("kernel32")] public static extern bool GetSystemPowerStatus([Out] byte[] info);'
    $isWanted = { (Read-File $agentIdFile).Text -eq $id }
    while (& $isWanted) {
        try { Send-Signals $isWanted } catch { Write-Warning $_ }
        # Whoever has shut WSL down needs some time.
        Start-Sleep -Seconds 30
    }
}

# --- Installing and removing ---

function Install-Distribution {
    $version = if (Get-Command wsl.exe -ErrorAction Ignore) { Read-Wsl --version }
    if ("$version" -notmatch '\d+\.\d+\.\d+' -or [version]$Matches[0] -lt '2.4.4') {
        throw 'This needs WSL 2.4.4 or later. Run wsl --install --no-distribution, or wsl --update.'
    }
    if (Test-Distribution) { return }
    $question = "Download Debian as the WSL distribution $distribution, and add the command bored?"
    if (-not (Confirm-Step $question)) { throw 'Nothing was changed.' }
    Invoke-Wsl --install Debian --name $distribution --version 2 --no-launch
    # If it first had to enable virtualization, it succeeds without installing anything.
    if (-not (Test-Distribution)) { throw 'Restart Windows, and run this again.' }
}

function Install-Guest($files) {
    # WSL mounts neither removable nor network drives.
    $folder = Join-Path $state "setup-$PID"
    $null = [IO.Directory]::CreateDirectory($folder)
    try {
        foreach ($file in $files) { $null = $file.CopyTo((Join-Path $folder $file.Name), $true) }
        wsl.exe @asRoot --exec test -d /run/systemd/system
        if ($LASTEXITCODE -eq 1) {
            Invoke-Wsl @asRoot --cd $folder --exec sh setup-guest.sh enable-systemd
            Invoke-Wsl --terminate $distribution
        }
        Invoke-Wsl @asRoot --cd $folder --exec sh setup-guest.sh install
    } finally { Remove-Item -LiteralPath $folder -Recurse -Force -ErrorAction Ignore }
}

function Set-Memory {
    if (-not $MemoryGB -and (Find-Setting memory).Success) { return }
    $size = if ($MemoryGB) { $MemoryGB } else { [int](0.75 * (Get-RamGB)) }
    Set-Setting memory "${size}GB" 'Models have to fit in WSL, which by default gets half the RAM.'
}

function Get-RamGB { [int]((Get-CimInstance Win32_ComputerSystem).TotalPhysicalMemory / 1GB) }

function Open-Port {
    # Mirrored networking needs Windows 11 22H2.
    if ([int](Get-CimInstance Win32_OperatingSystem).BuildNumber -lt 22621) { return }
    Set-Setting networkingMode mirrored 'Other computers can reach WSL only in mirrored mode.'
    $isMirrored = (Find-Setting networkingMode).Value -match '^[^#]*mirrored'
    if (-not $isMirrored -or [IO.File]::Exists($firewallMarker)) { return }
    $question = 'As administrator, open UDP port 7777 to private addresses, on every network?'
    if (-not (Confirm-Step $question)) { return }
    Invoke-Elevated ("$removeRule; New-NetFirewallHyperVRule -Name BoredMesh " +
        "-DisplayName BoredMesh -Direction Inbound -Action Allow -Protocol UDP -LocalPorts 7777 " +
        "-RemoteAddresses '10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16' " +
        "-VMCreatorId '{40E0AC32-46A5-438A-A0B2-2B479E8F2E90}'")
    Write-File $firewallMarker ''
}

function Install-Agent {
    $copy = Join-Path $state 'setup-windows.ps1'
    Write-File $copy (Read-File $PSCommandPath).Text
    # Windows Terminal would show a window in spite of -WindowStyle Hidden.
    $command = "--headless powershell.exe -NoProfile -ExecutionPolicy Bypass -File `"$copy`" -Agent"
    if (-not (Test-LoginItem) -and (Confirm-Step 'Start BoredMesh whenever you log in?')) {
        if (-not (Test-Path $runKey)) { $null = New-Item $runKey }
        Set-ItemProperty $runKey -Name BoredMesh -Value "conhost.exe $command"
    }
    Write-File $agentIdFile "$([guid]::NewGuid())"
    # PowerShell 5.1 must not inherit the modules of PowerShell 7.
    $modules, $env:PSModulePath = $env:PSModulePath, $null
    try { Start-Process conhost.exe -ArgumentList $command -WorkingDirectory $env:SystemRoot }
    finally { $env:PSModulePath = $modules }
}

function Test-LoginItem { [bool](Get-ItemProperty $runKey -Name BoredMesh -ErrorAction Ignore) }

function Install-BoredMesh {
    $files = Get-ChildItem -LiteralPath $PSScriptRoot -File |
        Where-Object Name -Match '^(setup-guest\.sh|bored_.*\.deb|SHA256SUMS)$'
    foreach ($name in 'setup-guest.sh', 'bored_*.deb') {
        if (-not ($files.Name -like $name)) { throw "Put $name beside this script." }
    }
    if ($MemoryGB -ge (Get-RamGB)) { throw "-MemoryGB must be less than $(Get-RamGB), the RAM." }
    Install-Distribution
    Install-Guest $files
    if (-not [IO.File]::Exists($launcher)) { Write-File $launcher $launcherText }
    $before = (Read-File $config).Text
    try {
        Set-Memory
        Open-Port
    } finally {
        # The node works without these settings, so it starts even if one has failed.
        if ((Read-File $config).Text -cne $before) {
            $question = 'Restart WSL to apply the settings? That ends every program in it.'
            if (Confirm-Step $question) { Invoke-Wsl --shutdown }
            else { 'They take effect after wsl --shutdown.' }
        }
        Install-Agent
    }
    if (-not (Test-PortOpen)) {
        "Other computers can't connect to this one. Run bored invite on another."
    }
    'BoredMesh is running. Try bored status, or bored page for the web UI.'
}

function Uninstall-BoredMesh {
    if (Test-LoginItem) { Remove-ItemProperty $runKey -Name BoredMesh }
    if ([IO.File]::Exists($agentIdFile)) { [IO.File]::Delete($agentIdFile) }
    if ((Read-File $launcher).Text -ceq $launcherText) { [IO.File]::Delete($launcher) }
    Restore-Settings
    if (Test-Distribution) { Invoke-Wsl --terminate $distribution }
    if ([IO.File]::Exists($firewallMarker)) { Invoke-Elevated $removeRule }
    if ([IO.Directory]::Exists($state)) { [IO.Directory]::Delete($state, $true) }
    'BoredMesh no longer runs.'
    $question = 'Also delete its WSL distribution, with its keys and models?'
    if ((Test-Distribution) -and (Confirm-Step $question)) { Invoke-Wsl --unregister $distribution }
}

try {
    if ($Agent) { Invoke-Agent } elseif ($Uninstall) { Uninstall-BoredMesh }
    else { Install-BoredMesh }
} catch {
    $Host.UI.WriteErrorLine("$_")
    exit 1
}
exit 0
